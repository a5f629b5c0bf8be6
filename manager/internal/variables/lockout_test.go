package variables

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// stackOf parses services such as "db PASSWORD=NEW old/", where NEW is the generated value, a word that
// ends in a slash is a volume, and one that starts with a slash is a secret with the value.
func stackOf(services string) *swarm.Stack {
	if services == "" {
		return nil
	}
	stack := &swarm.Stack{}
	for text := range strings.SplitSeq(services, ",") {
		words := strings.Fields(text)
		task := swarm.TaskSpec{Env: map[string]string{}}
		for _, word := range words[1:] {
			switch name, value, assigns := strings.Cut(word, "="); {
			case assigns:
				task.Env[name] = value
			case strings.HasSuffix(word, "/"):
				task.Mounts = append(task.Mounts, swarm.Mount{Source: word})
			case strings.HasPrefix(word, "/"):
				task.Files = append(task.Files, swarm.File{Target: word, Content: "secret"})
			default:
				task.Command = append(task.Command, word)
			}
		}
		stack.Services = append(stack.Services, swarm.Service{Name: words[0], Task: task})
	}
	return stack
}

func TestLockoutHoldsBackOnlyValuesThatDataCouldDependOn(t *testing.T) {
	for name, c := range map[string]struct {
		running, next string
		shared, waits bool
	}{
		"new stack":                        {next: "db P=NEW new/, web P=NEW"},
		"stack returns to its data":        {next: "db P=NEW old/", waits: true},
		"key of a returning stack":         {next: "db old/, web KEY=NEW", waits: true},
		"password replaces a fixed one":    {running: "db P=x old/", next: "db P=NEW old/", waits: true},
		"database gains a password":        {running: "db old/", next: "db P=NEW old/", waits: true},
		"password in a command":            {running: "db old/, web", next: "db NEW old/, web, admin P=NEW", waits: true},
		"key replaces a fixed one":         {running: "db old/, web KEY=x", next: "db old/, web KEY=NEW", waits: true},
		"key replaces a secret":            {running: "db old/, web /key", next: "db old/, web /key", waits: true},
		"service without data gains a key": {running: "db old/, web", next: "db old/, web KEY=NEW"},
		"key of a stack without data":      {running: "web KEY=x", next: "web KEY=NEW"},
		"new database and its client":      {running: "web old/", next: "web URL=db://NEW old/, db P=NEW new/"},
		"client moves to a new database":   {running: "web URL=x, cache old/", next: "web URL=NEW, cache old/, db P=NEW new/"},
		"new client of an old database":    {running: "db P=x old/", next: "db P=NEW old/, admin P=NEW new/", waits: true},
		"password moves to a file":         {running: "db P=x old/", next: "db P_FILE=/p /p old/, admin /p", waits: true},
		"new service on old data":          {running: "web", next: "web, db P=NEW old/", waits: true},
		"client of another stack":          {running: "web old/", next: "web P=NEW old/", shared: true},
		"shared password of old data":      {running: "db P=x old/", next: "db P=NEW old/", shared: true, waits: true},
	} {
		revision := Revision{Stack: stackOf(c.next), Running: stackOf(c.running), Contents: map[string][]byte{"secret": []byte("NEW")}}
		revision.Data = func(_ swarm.Service, mount swarm.Mount) string { return strings.TrimPrefix(mount.Source, "new/") }
		if data := revision.Lockout("NEW", c.shared); (data != "") != c.waits {
			t.Errorf("%s: Lockout = %q", name, data)
		}
	}
}
