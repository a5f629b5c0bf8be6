package compose

// The probe connects to a Unix socket of the test when it starts, and stays connected until it exits.
// It sends a Hello, and then Facts in response to each Request, all as JSON.
const (
	ControlDir = "/control" // where each container mounts the directory with the socket
	SocketName = "socket"
	Port       = "7000" // TCP and UDP; the probe responds with the name of its service
)

// TemporaryServer names a variable that makes the probe start like a database on empty data: it passes its
// health check at once, but listens only when it is ready.
const TemporaryServer = "TEMPORARY_SERVER"

// Hello identifies a container.
type Hello struct {
	Service string
	Started int // clock ticks from the boot to the start of the process
}

// Facts maps "ASPECT SUBJECT", such as "mode /etc/passwd", to a value.
type Facts map[string]string

// Request is what the test asks of a probe. The zero value of each field asks for nothing.
type Request struct {
	Describe  bool              // report the process and the file tree
	Names     []string          // report who responds at each of these DNS names
	Endpoints map[string]string // the same for TCP addresses, by subject
	Mark      string            // a file to create in each directory of Paths, and a line to append to each file
	Paths     []string
	Ready     bool // pass the health check from now on
	Exit      *int
}
