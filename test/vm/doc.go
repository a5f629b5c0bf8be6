// Package vm tests the deb on two virtual machines with a stock Debian 13: systemd, udev,
// cgroup v2, AppArmor, ufw, firewalld, kernel WireGuard and Docker. It covers what namespaces cannot
// imitate, such as a real shutdown and a lost page cache. `make test-vm` runs it, and
// `go test -tags vm -timeout 2h ./test/vm -run HostFirewalls` only the steps with ufw and firewalld.
//
// The machines are emulated by QEMU, without KVM, on a bridge in a network namespace that
// belongs to the test. They have no route to anything else.
package vm
