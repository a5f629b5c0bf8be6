package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
)

// replica is the upstream server. The request path selects a small or a large response. Nothing
// else is parsed, to keep its effect on the measurement low.
type replica struct {
	net.Listener
	file string
}

func newReplica(dir string) (*replica, error) {
	r := &replica{file: filepath.Join(dir, "answer")}
	if err := os.WriteFile(r.file, largeBody, 0o600); err != nil {
		return nil, err
	}
	var err error
	if r.Listener, err = listenAndServe(r.serve); err != nil {
		return nil, err
	}
	return r, nil
}

// listenAndServe serves connections to a free loopback port until the listener is closed.
func listenAndServe(serve func(*net.TCPConn)) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c.(*net.TCPConn))
		}
	}()
	return l, nil
}

func (r *replica) serve(c *net.TCPConn) {
	defer c.Close()
	body, err := os.Open(r.file)
	if err != nil {
		return
	}
	defer body.Close()
	smallResponse := append(responseHeader(small), bytes.Repeat([]byte{'a'}, small)...)
	in := bufio.NewReader(c)
	for {
		first, err := in.ReadSlice('\n')
		if err != nil {
			return
		}
		isLarge := bytes.HasPrefix(first, []byte("GET /large"))
		for line := first; len(line) > 2; {
			if line, err = in.ReadSlice('\n'); err != nil {
				return
			}
		}
		if !isLarge {
			_, err = c.Write(smallResponse)
		} else if _, err = c.Write(responseHeader(large)); err == nil {
			_, _ = body.Seek(0, io.SeekStart)
			_, err = c.ReadFrom(body) // uses sendfile(2)
		}
		if err != nil {
			return
		}
	}
}

// responseHeader returns a typical web server's status line and headers.
func responseHeader(length int) []byte {
	return fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nServer: replica\r\nDate: Mon, 02 Jan 2006 15:04:05 GMT\r\nContent-Type: text/html; charset=utf-8\r\n"+
		"Cache-Control: private, max-age=0\r\nVary: Accept-Encoding\r\nContent-Length: %d\r\n\r\n", length)
}
