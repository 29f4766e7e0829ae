// franz-go or Sarama, as the argument says, for broker/test/leaderless/clients/driver.ts.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// The tests move clients between brokers, which clients learn only from new metadata.
const metadataAge = 300 * time.Millisecond

// A session is the producer or the consumer of one ID.
type session struct {
	id      string
	servers []string
	topic   string
	send    func(partition int32, value string)
	close   func()
}

// The commands that begin a session. Each has a number as its last argument.
type library map[string]func(*session, int64)

func (s *session) reportDelivery(value any, offset int64, err error) {
	if err == nil {
		fmt.Println(s.id, "ok", value, offset)
	} else {
		fmt.Println(s.id, "fail", value, err)
	}
}

func (s *session) reportRecord(value []byte, partition int32, offset int64, at time.Time) {
	fmt.Println(s.id, "record", string(value), partition, offset, at.UnixMilli())
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func main() {
	commands := map[string]library{"franz-go": franzCommands, "sarama": saramaCommands}[os.Args[1]]
	sessions := map[string]*session{}
	input := bufio.NewScanner(os.Stdin)
	for input.Scan() {
		words := strings.Split(input.Text(), " ")
		id := words[0]
		switch words[1] {
		case "send":
			sessions[id].send(int32(must(strconv.Atoi(words[3]))), words[4])
		case "close":
			go sessions[id].close()
		default:
			sessions[id] = &session{id: id, servers: strings.Split(words[2], ","), topic: words[3]}
			commands[words[1]](sessions[id], must(strconv.ParseInt(words[4], 10, 64)))
		}
	}
}
