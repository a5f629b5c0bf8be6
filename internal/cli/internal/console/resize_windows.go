package console

import "os"

// notifyResize does nothing: Windows has no signal for a resized terminal.
func notifyResize(chan<- os.Signal) {}
