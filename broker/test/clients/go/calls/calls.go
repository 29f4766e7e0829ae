// Package calls has what the clients for Go have in common. program-client.ts describes the calls.
package calls

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"syscall"
	"time"
)

// Message, Received, Start and GroupState are the types of client.ts.
type Message struct {
	Key     *string           `json:"key"`
	Value   *string           `json:"value"`
	Headers map[string]string `json:"headers"`
}

type Received struct {
	Message
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	Timestamp int64 `json:"timestamp"`
}

type Start struct {
	Offset any // "beginning", "end" or a number
	Time   *int64
}

type GroupState struct {
	State   string `json:"state"`
	Members int    `json:"members"`
}

// Serve carries out calls with the functions of their names, until there are no more.
func Serve(functions map[string]any) {
	for name, function := range transactions {
		functions[name] = function
	}
	functions["log_in"] = logIn
	var input io.Reader = os.Stdin
	if len(os.Args) > 1 {
		input = strings.NewReader(os.Args[1])
	}
	for decoder := json.NewDecoder(input); decoder.More(); {
		var call []json.RawMessage
		Check(decoder.Decode(&call))
		var name string
		Check(json.Unmarshal(call[0], &name))
		Check(json.NewEncoder(os.Stdout).Encode(invoke(functions[name], call[1:])))
	}
}

func invoke(function any, texts []json.RawMessage) any {
	callee := reflect.ValueOf(function)
	var arguments []reflect.Value
	for i, text := range texts {
		argument := reflect.New(callee.Type().In(i))
		Check(json.Unmarshal(text, argument.Interface()))
		arguments = append(arguments, argument.Elem())
	}
	if results := callee.Call(arguments); len(results) > 0 {
		return results[0].Interface()
	}
	return nil
}

// Check ends the process if there is an error.
func Check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func Must[T any](result T, err error) T {
	Check(err)
	return result
}

func Ms(count int) time.Duration {
	return time.Duration(count) * time.Millisecond
}

func Encode(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}

func Decode(data []byte) *string {
	if data == nil {
		return nil
	}
	text := string(data)
	return &text
}

// PrintEnd tells that a consumer knows where the topic ends.
func PrintEnd() {
	fmt.Println("Reached end of topic")
}

// Membership lasts until SIGTERM.
func Membership() context.Context {
	membership, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	return membership
}

// PrintAssigned and PrintMessage tell group-member.ts what a member of a group does.
func PrintAssigned(topic string, partitions []int32) {
	var places []string
	for _, partition := range partitions {
		places = append(places, fmt.Sprintf("%s [%d]", topic, partition))
	}
	fmt.Println("assigned:", strings.Join(places, ", "))
}

func PrintMessage(partition int32, offset int64, value []byte) {
	fmt.Println(partition, offset, string(value))
}
