package control

// APIChange changes the settings of the remote API whose fields are not nil.
type APIChange struct {
	Listen, Domain, LoginHeader *string

	LoginProxies *[]string
}

// RemoteSettings are the cluster's settings for the remote API and web UI.
type RemoteSettings struct {
	APIListen    string   `json:"apiListen,omitempty" doc:"address on which every manager serves the remote API"`
	APIDomain    string   `json:"apiDomain,omitempty" doc:"domain on which the reverse proxy serves the remote API"`
	LoginHeader  string   `json:"loginHeader,omitempty" doc:"header in which an authenticating proxy names the user"`
	LoginProxies []string `json:"loginProxies,omitempty" doc:"CIDRs of trusted authenticating proxies"`

	APIOverrides map[string]string `json:"apiOverrides,omitempty" doc:"listen addresses from managers' own configuration, by host name"`
}
