package backuppolicy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func service(name, image, volume, target string, changes ...func(*swarm.Service)) swarm.Service {
	s := swarm.Service{Name: name, Replicas: 1}
	s.Task.Image, s.Task.Mounts = image, []swarm.Mount{{Kind: swarm.MountVolume, Source: volume, Target: target}}
	for _, change := range changes {
		change(&s)
	}
	return s
}

func postgres(changes ...func(*swarm.Service)) swarm.Service {
	return service("db", "postgres:17", "data", "/var/lib/postgresql/data", changes...)
}

func declaring(policy swarm.BackupPolicy) func(*swarm.Service) {
	return func(s *swarm.Service) { policy.Volume, s.Backup = "data", &policy }
}

func without(optOut swarm.BackupOptOut) func(*swarm.Service) {
	return func(s *swarm.Service) { s.BackupOptOut = optOut }
}

func describe(policies []Policy) string {
	var lines []string
	for _, p := range policies {
		words := []string{fmt.Sprintf("%s by %s", p.Volume, p.Name), string(p.Backup.Type), p.Backup.Schedule}
		for i, set := range []bool{p.Automatic, p.Backup.Continuous > 0, p.RecoveryPoints} {
			if set {
				words = append(words, []string{"automatic", "continuous", "points"}[i])
			}
		}
		lines = append(lines, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	return strings.Join(lines, "; ")
}

func TestEachWrittenVolumeGetsOnePolicy(t *testing.T) {
	const dumps, files = "shop/data by db postgres @daily automatic continuous points", "shop/data by db @daily automatic points"
	web := service("web", "shop:1", "data", "/srv")
	for _, c := range []struct {
		name     string
		services []swarm.Service
		want     string
	}{
		{"a database", []swarm.Service{postgres()}, dumps},
		{"a database and another writer", []swarm.Service{web, postgres()}, dumps},
		{"a client in the image", []swarm.Service{postgres(func(s *swarm.Service) { s.Task.Command = []string{"sleep", "1d"} })}, files},
		{"replicated servers", []swarm.Service{postgres(func(s *swarm.Service) { s.Replicas = 3 })}, files},
		{"another volume of a server", []swarm.Service{service("db", "postgres:17", "data", "/dumps")}, files},
		{"an old server", []swarm.Service{postgres(func(s *swarm.Service) { s.Image.Major = "12" })}, "shop/data by db postgres @daily automatic points"},
		{"implicit volumes", []swarm.Service{service("web", "shop:1", "web.srv", "/srv", func(s *swarm.Service) {
			s.Replicas, s.Task.Mounts[0].Implicit = 2, swarm.ImplicitImage
		})}, "shop/web.srv by web @daily automatic points; shop/web.srv.2 by web @daily automatic points"},
		{"a client with the usual mount", []swarm.Service{service("db", "busybox", "data", "/var/lib/mysql")}, files},
		{"a reader", []swarm.Service{postgres(func(s *swarm.Service) { s.Task.Mounts[0].ReadOnly = true })}, ""},
		{"a global service", []swarm.Service{postgres(func(s *swarm.Service) { s.Mode = swarm.Global })}, "shop/data by db automatic"},
		{"backup: false on any writer", []swarm.Service{web, postgres(without(swarm.BackupOptOut{All: true}))}, ""},
		{"opt-outs", []swarm.Service{postgres(without(swarm.BackupOptOut{Continuous: true, RecoveryPoints: true}))}, "shop/data by db postgres @daily automatic"},
		{"only an option", []swarm.Service{postgres(declaring(swarm.BackupPolicy{Keep: 3}))}, dumps},
		{"a command", []swarm.Service{postgres(declaring(swarm.BackupPolicy{Command: []string{"dump"}}))}, "shop/data by db @daily points"},
		{"a schedule", []swarm.Service{postgres(declaring(swarm.BackupPolicy{Schedule: "@hourly"}))}, "shop/data by db @hourly points"},
		{"a type", []swarm.Service{postgres(declaring(swarm.BackupPolicy{Type: swarm.Postgres}))}, "shop/data by db postgres @daily continuous points"},
	} {
		stored := fmt.Sprintf("%+v", c.services[len(c.services)-1].Backup)
		if got := describe(Of(&swarm.ClusterSettings{}, &swarm.StackRecord{Name: "shop"}, c.services)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if now := fmt.Sprintf("%+v", c.services[len(c.services)-1].Backup); now != stored {
			t.Errorf("%s: the stored policy changed from %s to %s", c.name, stored, now)
		}
	}
}

func TestPreviewsAndLocalClustersGetNoDefaults(t *testing.T) {
	services := []swarm.Service{postgres()}
	if got := Of(&swarm.ClusterSettings{}, &swarm.StackRecord{Name: "shop", Preview: &swarm.Preview{}}, services); len(got) > 0 {
		t.Errorf("a preview has %s", describe(got))
	}
	if got := Of(&swarm.ClusterSettings{Local: true}, &swarm.StackRecord{Name: "shop"}, services); len(got) > 0 {
		t.Errorf("a local cluster has %s", describe(got))
	}
}
