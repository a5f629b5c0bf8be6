//go:build !race

//go:debug netdns=go

package main

// The shim runs inside containers, whose images may have any C library or none. Package net would
// link it dynamically where cgo is enabled, as in a plain `go install`, so this file asks for a static
// link. Builds without cgo skip the file.

/*
#cgo LDFLAGS: -static

#include <netdb.h>

// glibc's resolver loads shared libraries, and the linker warns of that. netdns=go leaves it unused.
int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **result) { return EAI_FAIL; }
void freeaddrinfo(struct addrinfo *result) {}
*/
import "C"
