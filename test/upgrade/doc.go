// Package upgrade tests upgrading a cluster from each release to the checked-out build, while
// clients send requests. Run it with `make test-upgrade`; CI runs one upgrade, with
// `make test-upgrade-short`. The tests need the build tag "upgrades".
package upgrade
