package notify

import (
	"encoding/json"
	"fmt"
	"mime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/swarm"
)

// message is the JSON payload of a webhook and the input to custom body templates.
type message struct {
	ID    string `json:"id"` // stable across retries
	Title string `json:"title"`
	Text  string `json:"text"`
	News  []item `json:"news"`
	More  int    `json:"more,omitempty"` // number of notifications omitted from News
}

// item is one notification in a message.
type item struct {
	At       time.Time               `json:"at"`
	Event    swarm.NotificationEvent `json:"event"`
	Stack    swarm.StackName         `json:"stack,omitempty"`
	Node     string                  `json:"node,omitempty"`
	Source   swarm.SourceID          `json:"source,omitempty"`
	Revision swarm.Revision          `json:"revision,omitempty"`
	Author   string                  `json:"author,omitempty"`
	Reason   string                  `json:"reason,omitempty"`
	Plan     string                  `json:"plan,omitempty"`
	CronJob  string                  `json:"cronJob,omitempty"`
	Check    string                  `json:"check,omitempty"`
	Volume   string                  `json:"volume,omitempty"`
	Target   string                  `json:"target,omitempty"`
	Image    string                  `json:"image,omitempty"`
	Detail   string                  `json:"detail,omitempty"`

	FloatingIP  string `json:"floatingIp,omitempty"`
	Environment string `json:"environment,omitempty"`

	Code     string `json:"code,omitempty"`
	Severity string `json:"severity,omitempty"`
	Subject  string `json:"subject,omitempty"`
	Command  string `json:"command,omitempty"`
	Affects  string `json:"affects,omitempty"`

	Change string `json:"change,omitempty"`
	Actor  string `json:"actor,omitempty"`
}

func newMessage(r swarm.Receiver, box swarm.Outbox) message {
	composed := news.Compose(box, r.Reasons)
	m := message{ // box.Sent alone repeats after the cluster is restored from a backup
		ID:    fmt.Sprintf("%s-%d-%d-%d", r.Name, box.News[0].At.Unix(), box.Sent, len(box.News)+box.More),
		Title: composed.Title, Text: composed.Text(), More: box.More,
	}
	for _, n := range box.News {
		entry := item{
			n.At.UTC(), n.Event, n.Stack, n.Node, n.Source, n.Revision, n.Author, n.Why, n.Plan, n.CronJob,
			n.Data.Kind, n.Data.Volume, n.Data.Target, n.Data.Image, n.Data.Detail, n.FloatingIP, n.Environment,
			n.Problem.Code, n.Problem.Severity, n.Problem.Subject, n.Problem.Command, n.Problem.Affects,
			n.Change.ID, n.Change.By,
		}
		if !r.Reasons {
			entry.Reason = ""
		}
		m.News = append(m.News, entry)
	}
	return m
}

// briefMessage is a message without reasons and details, which can be long and quote anything.
func briefMessage(r swarm.Receiver, box swarm.Outbox) message {
	r.Reasons = false
	m := newMessage(r, box)
	m.ID += "-brief"
	m.Text = m.Title + "\nThe full alert could not be delivered. Run `gitswarm status` for details."
	for i := range m.News {
		m.News[i].Detail, m.News[i].Affects = "", ""
	}
	return m
}

// rejectionNotice stands in for an alert, and contains nothing from it but the time.
func rejectionNotice(r swarm.Receiver, box swarm.Outbox) message {
	const title = "an alert could not be delivered"
	return message{
		ID: newMessage(r, box).ID + "-notice", Title: title, Text: title + "\nRun `gitswarm status` for details.",
		News: []item{{At: box.News[0].At.UTC(), Event: swarm.NewsWarning, Detail: title}},
	}
}

var placeholderPattern = lazyregexp.New(`\{\{ *([a-z]*) *\}\}`)

// renderTemplate expands placeholders such as "{{title}}" in a custom webhook body. If contentType
// is JSON, values are escaped for use inside a JSON string; otherwise they are inserted verbatim.
func (m message) renderTemplate(body, contentType string) ([]byte, error) {
	kind, _, _ := mime.ParseMediaType(contentType)
	isJSON := strings.HasSuffix(kind, "json")
	var unknown []string
	rendered := placeholderPattern.ReplaceAllStringFunc(body, func(placeholder string) string {
		name := placeholderPattern.FindStringSubmatch(placeholder)[1]
		text, known := map[string]string{"id": m.ID, "title": m.Title, "text": m.Text, "event": string(m.News[0].Event)}[name]
		switch {
		case name == "news":
			list, _ := json.Marshal(m.News) // cannot fail for plain values
			return string(list)
		case !known:
			unknown = append(unknown, placeholder)
		case isJSON:
			quoted, _ := json.Marshal(text) // cannot fail for a string
			return string(quoted[1 : len(quoted)-1])
		}
		return text
	})
	if len(unknown) > 0 {
		return nil, fmt.Errorf("unknown placeholder %s in the body: use {{title}}, {{text}}, {{event}}, {{id}} or {{news}}", unknown[0])
	}
	if isJSON && !json.Valid([]byte(rendered)) {
		return nil, fmt.Errorf("the body is not valid JSON: put quotes around \"{{text}}\" but not around {{news}}, or set a different Content-Type")
	}
	return []byte(rendered), nil
}

// maxChatLen is the maximum length of a chat message in runes. Discord's limit is 2000.
const maxChatLen = 1900

var mentionPattern = lazyregexp.New(`(^|[^\pL\pN_])@(\pL)`)

// escapeForChat escapes text for Slack and compatible services. It neutralizes
// mentions, so that a commit author's name cannot ping a whole channel.
func escapeForChat(text string) string {
	text = mentionPattern.ReplaceAllString(text, "$1@\u200b$2")
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(text)
}

// chatText escapes and truncates text.
func chatText(text string) string {
	runes := []rune(escapeForChat(text))
	return shorten.Bytes(string(runes), len(string(runes[:min(len(runes), maxChatLen)])))
}

func fitsChat(text string) bool { return utf8.RuneCountInString(escapeForChat(text)) <= maxChatLen }
