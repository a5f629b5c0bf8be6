package control

// APIChange changes the settings of the remote API whose fields are not nil.
type APIChange struct {
	Listen, Domain, LoginHeader *string

	LoginProxies *[]string
}
