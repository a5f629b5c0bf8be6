package control

// Receiver is the API representation of a notification receiver. It contains no secrets.
type Receiver struct {
	Name    string   `json:"name"`
	Kind    string   `json:"kind" doc:"webhook, slack, email or heartbeat"`
	Host    string   `json:"host" doc:"host of the URL; the rest of the URL is secret"`
	Headers []string `json:"headers,omitempty" doc:"names of the custom HTTP headers"`
	From    string   `json:"from,omitempty"`
	To      []string `json:"to,omitempty"`
	On      []string `json:"on,omitempty" doc:"subscribed events; empty means all"`
	Stacks  []string `json:"stacks,omitempty" doc:"stack name patterns that notifications are limited to"`
	Reasons bool     `json:"reasons,omitempty"`
	Waiting int      `json:"waiting,omitempty" doc:"number of pending notifications"`
	Problem string   `json:"problem,omitempty" doc:"why the last delivery failed"`
}

// ReceiverRequest configures a notification receiver and the events it subscribes to.
type ReceiverRequest struct {
	Name     string   `json:"name" minLength:"1" maxLength:"63"`
	Kind     string   `json:"kind,omitempty" enum:"webhook,slack,email,heartbeat" doc:"inferred from the URL by default"`
	URL      string   `json:"url" minLength:"1" maxLength:"4096" doc:"https://… or smtp://[USER@]HOST[:PORT]; never returned"`
	Headers  []string `json:"headers,omitempty" maxItems:"20" doc:"webhook headers as NAME: VALUE; the values are never returned"`
	Body     string   `json:"body,omitempty" maxLength:"65536" doc:"webhook body template; supports {{title}}, {{text}}, {{event}}, {{id}} and {{news}}"`
	Password string   `json:"password,omitempty" maxLength:"4096" doc:"SMTP password; never returned"`
	From     string   `json:"from,omitempty" maxLength:"320"`
	To       []string `json:"to,omitempty" maxItems:"50"`
	On       []string `json:"on,omitempty" maxItems:"20"`
	Stacks   []string `json:"stacks,omitempty" maxItems:"100"`
	Reasons  bool     `json:"reasons,omitempty" doc:"include failure reasons, which may quote container output"`
}
