package calls

// Transactional is a producer that has its transactional id.
type Transactional interface {
	Begin() error
	Send(topic, value string) error
	End(commits bool) error
	Close()
}

// The calls for transactions, if the client has them.
var transactions = map[string]any{}

// OfferTransactions adds the calls that client.ts describes under Transactions.
func OfferTransactions(
	open func(broker, id string) Transactional, copyOne func(broker, from, to string, commits bool),
) {
	transactions["copy"] = copyOne
	transactions["transact"] = func(broker, topic string, steps [][]string) string {
		producers := map[string]Transactional{}
		for _, step := range steps {
			var err error
			switch name, action := step[0], step[1]; action {
			case "init":
				producers[name] = open(broker, step[2])
				defer producers[name].Close()
			case "begin":
				err = producers[name].Begin()
			case "send":
				err = producers[name].Send(topic, step[2])
			default:
				err = producers[name].End(action == "commit")
			}
			if err != nil {
				return err.Error()
			}
		}
		return ""
	}
}
