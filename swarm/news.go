package swarm

import "time"

// News is something that people want to hear of without asking.
type News struct {
	At       time.Time `cbor:"1,keyasint,omitzero"`
	Event    NewsEvent `cbor:"2,keyasint,omitempty"`
	Stack    StackName `cbor:"3,keyasint,omitempty"` // or one of the next two
	Node     string    `cbor:"4,keyasint,omitempty"` // its host name, or its id
	Source   SourceID  `cbor:"5,keyasint,omitempty"`
	Revision Revision  `cbor:"6,keyasint,omitempty"`
	Author   string    `cbor:"7,keyasint,omitempty"`
	Why      string    `cbor:"8,keyasint,omitempty"`  // it may quote what a container printed
	Plan     string    `cbor:"9,keyasint,omitempty"`  // what `approve` takes
	Again    bool      `cbor:"10,keyasint,omitempty"` // of NewsHealthy: people heard before that something was wrong

	CronJob string `cbor:"210,keyasint,omitempty"` // service of Stack, if the notification is about its cron job
}

// NewsEvent sorts news by what people do about them.
type NewsEvent string

// The events that people are told of.
const (
	NewsRolledBack NewsEvent = "rolled-back" // a commit failed, and what was healthy before runs again
	NewsFailed     NewsEvent = "failed"      // a commit failed, and nothing could go back
	NewsRefused    NewsEvent = "refused"     // a commit is not rolled out: a rule or a mistake keeps it back
	NewsApproval   NewsEvent = "approval"    // a commit waits for `gitswarm approve`
	NewsWaiting    NewsEvent = "waiting"     // a commit has waited for minutes for an image, room or a port
	NewsHealthy    NewsEvent = "healthy"     // after a commit, or again after one of the others
	NewsDegraded   NewsEvent = "degraded"    // a stack lost replicas, without a commit
	NewsDown       NewsEvent = "down"        // a stack lost a whole service, without a commit
	NewsNodeLost   NewsEvent = "node-lost"   // a node does not answer
	NewsUnreadable NewsEvent = "unreadable"  // a source cannot be read

	NewsCronFailed  NewsEvent = "cron-failed"  // a scheduled run failed
	NewsCronOverdue NewsEvent = "cron-overdue" // a run lasted until the next one was due, or cannot start
)

// NewsEvents returns all events, in the order of the manual.
func NewsEvents() []NewsEvent {
	return []NewsEvent{
		NewsRolledBack, NewsFailed, NewsRefused, NewsApproval, NewsWaiting, NewsHealthy, NewsDegraded, NewsDown,
		NewsNodeLost, NewsUnreadable, NewsCronFailed, NewsCronOverdue,
	}
}

// Receiver is whom news are sent to. Its URL, Headers and Password are secret: they are in
// the log and in snapshots (both sealed) and in managers' memory, nowhere else.
type Receiver struct {
	Name     string       `cbor:"1,keyasint,omitempty"`
	Kind     ReceiverKind `cbor:"2,keyasint,omitempty"`
	URL      string       `cbor:"3,keyasint,omitempty"`
	Headers  []NewsHeader `cbor:"4,keyasint,omitempty"` // of a webhook
	Body     string       `cbor:"5,keyasint,omitempty"` // of a webhook: template; empty is the usual JSON
	From     string       `cbor:"6,keyasint,omitempty"` // of e-mail
	To       []string     `cbor:"7,keyasint,omitempty"` // likewise
	Password string       `cbor:"8,keyasint,omitempty"` // likewise

	On      []NewsEvent `cbor:"20,keyasint,omitempty"` // empty means all
	Stacks  []string    `cbor:"21,keyasint,omitempty"` // patterns, "shop-*"; empty means all, and nodes and sources too
	Reasons bool        `cbor:"22,keyasint,omitempty"` // why something failed is said, too
	Created time.Time   `cbor:"23,keyasint,omitzero"`
}

// NewsHeader is a header that a webhook is sent. Its Value is secret.
type NewsHeader struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Value string `cbor:"2,keyasint,omitempty"`
}

// ReceiverStatus is a receiver, and what is on its way to it.
type ReceiverStatus struct {
	Receiver

	Waiting int    // news that it has yet to get
	Problem string // why the last message was not sent; only the leader knows
}

// ReceiverKind is how news are sent.
type ReceiverKind string

// The kinds of receivers.
const (
	ReceiverWebhook ReceiverKind = "webhook" // JSON by HTTP
	ReceiverSlack   ReceiverKind = "slack"   // as Slack's incoming webhooks take it, and other chats
	ReceiverEmail   ReceiverKind = "email"
)

// Told is what receivers know, and what is on its way to them. There is one.
type Told struct {
	States  map[string]string `cbor:"1,keyasint,omitempty"` // how something stood when it was told last, by what it is: "stack shop", "node n1"
	Boxes   map[string]Box    `cbor:"2,keyasint,omitempty"` // by receiver
	Version uint64            `cbor:"3,keyasint,omitempty"` // raft index of its last change; a command on an older one is stale
}

// Box holds the news that a receiver has yet to get, oldest first.
type Box struct {
	News []News `cbor:"1,keyasint,omitempty"`
	More int    `cbor:"2,keyasint,omitempty"` // that had no room in it
	Sent uint64 `cbor:"3,keyasint,omitempty"` // messages before: the number of the next one

	// Leaving is how many of them, with those that had no room, are in the message that is on
	// its way, or may have come: it is sent again as it was, with the same id.
	Leaving int `cbor:"4,keyasint,omitempty"`
}
