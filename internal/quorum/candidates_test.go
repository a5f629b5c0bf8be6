package quorum

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// stackOf builds services with one image and a volume each. In command, # is the service's number from 1.
func stackOf(image, command string, names ...string) *swarm.Stack {
	stack := new(swarm.Stack)
	for i, name := range names {
		stack.Services = append(stack.Services, swarm.Service{
			Name: name, Mode: swarm.Replicated, Replicas: 1, Update: swarm.RolloutPolicy{Parallelism: 1},
			Task: swarm.TaskSpec{
				Image: image, Command: strings.Fields(strings.ReplaceAll(command, "#", fmt.Sprint(i+1))),
				Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: name, Target: "/data"}},
			},
		})
	}
	return stack
}

func edited(stack *swarm.Stack, edit func(i int, service *swarm.Service)) *swarm.Stack {
	for i := range stack.Services {
		edit(i, &stack.Services[i])
	}
	return stack
}

// withClient adds a service that runs a command in the image of the others.
func withClient(stack *swarm.Stack, command ...string) *swarm.Stack {
	client := stackOf(stack.Services[0].Task.Image, "", "setup").Services[0]
	client.Task.Command, client.Task.Mounts = command, nil
	stack.Services = append(stack.Services, client)
	return stack
}

func TestCandidatesAreClustersAndNotIndependentServices(t *testing.T) {
	sharedVolume := func(_ int, s *swarm.Service) { s.Task.Mounts[0].Source = "shared" }
	for name, test := range map[string]struct {
		stack *swarm.Stack
		want  string
	}{
		"peer list":     {stackOf("app:1", "--peers m1,m2,m3", "m1", "m2", "m3"), "[[m1 m2 m3]]"},
		"any names":     {stackOf("app:1", "red:7000 green:7000 blue:7000", "red", "green", "blue"), "[[blue green red]]"},
		"bare names":    {stackOf("app:1", "PEERS=red,green,blue", "red", "green", "blue"), "[[blue green red]]"},
		"seed":          {stackOf("app:1", "--join crdb-a", "crdb-a", "crdb-b", "crdb-c"), "[[crdb-a crdb-b crdb-c]]"},
		"mongo":         {stackOf("mongo:7", "mongod --replSet rs0", "mongo-primary", "mongo-secondary", "arbiter"), "[[arbiter mongo-primary mongo-secondary]]"},
		"kafka":         {stackOf("confluentinc/cp-kafka:7", "KAFKA_BROKER_ID=#", "broker-1", "broker-2", "broker-3"), "[[broker-1 broker-2 broker-3]]"},
		"minio":         {stackOf("minio/minio", "server http://minio{1...3}/data", "minio1", "minio2", "minio3"), "[[minio1 minio2 minio3]]"},
		"redis cluster": {stackOf("redis", "redis-server --cluster-enabled yes", "redis-1", "redis-2", "redis-3"), "[[redis-1 redis-2 redis-3]]"},
		"rabbitmq":      {stackOf("registry:5000/rabbitmq:4@sha256:1", "", "rabbit1", "rabbit2", "rabbit3"), "[[rabbit1 rabbit2 rabbit3]]"},
		"shared certs":  {edited(stackOf("es", "discovery.seed_hosts=es01,es02", "es01", "es02", "es03"), sharedVolume), "[[es01 es02 es03]]"},
		"two":           {stackOf("app", "gcomm://node1,node2", "node1", "node2"), "[[node1 node2]]"},
		"sealed": {edited(stackOf("app", "", "n1", "n2", "n3"), func(_ int, s *swarm.Service) {
			s.Env = map[string]swarm.EnvEntry{"PASSWORD": {Secret: "x"}, "PEERS": {Value: "n1,n2,n3"}}
		}), "[[n1 n2 n3]]"},
		"shards": {edited(stackOf("mongo", "", "s1a", "s1b", "s1c", "s2a", "s2b", "s2c"), func(i int, s *swarm.Service) {
			s.Task.Command = []string{"--replSet", fmt.Sprint("shard", i/3)}
		}), "[[s1a s1b s1c] [s2a s2b s2c]]"},
		"configuration file": {stackOf("mongo", "mongod -f /etc/mongod.conf", "mongo1", "mongo2", "mongo3"), "[[mongo1 mongo2 mongo3]]"},
		"node name":          {stackOf("bitnami/rabbitmq", "JOIN=rabbit@stats", "stats", "disc", "ram"), "[[disc ram stats]]"},
		"built": {edited(stackOf("", "PEERS=n1,n2,n3", "n1", "n2", "n3"), func(_ int, s *swarm.Service) {
			s.Task.Image, s.Build = "stack-"+s.Name, &swarm.BuildSpec{Context: "db"}
		}), "[[n1 n2 n3]]"},
		"setup service": {withClient(stackOf("elasticsearch", "", "es01", "es02", "es03"), "bash", "-c", "curl https://es01:9200"), "[[es01 es02 es03]]"},
		"setup in the same shell": {
			withClient(stackOf("mongo", "sh -c mongod --replSet rs0", "m1", "m2", "m3"), "sh", "-c", "mongosh --host m1:27017"), "[[m1 m2 m3]]",
		},

		"independent mongo":    {stackOf("mongo", "", "mongo-users", "mongo-orders", "mongo-carts"), "[]"},
		"independent postgres": {stackOf("postgres:17", "POSTGRES_DB=db#", "db1", "db2", "db3"), "[]"},
		"user named postgres":  {stackOf("postgres:17", "POSTGRES_USER=postgres", "postgres", "postgres2", "postgres3"), "[]"},
		"independent redis":    {stackOf("redis", "redis-server --cluster-enabled no", "redis", "redis-cache", "redis-queue"), "[]"},
		"primary and replica":  {stackOf("postgres", "--host pg-primary", "pg-primary", "pg-replica"), "[]"},
		"app and workers":      {edited(stackOf("app", "web:80 worker:81 cron:82", "web", "worker", "cron"), sharedVolume), "[]"},
		"already a group":      {edited(stackOf("etcd", "", "e1", "e2", "e3"), func(_ int, s *swarm.Service) { s.Quorum = "e" }), "[]"},
	} {
		if got := fmt.Sprint(Candidates(test.stack)); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestImpliedGroupsAreClustersWithDataOfTheirOwn(t *testing.T) {
	replicated := func(image string, parallelism int, subpath string, command ...string) *swarm.Stack {
		return edited(stackOf(image, "", "db"), func(_ int, s *swarm.Service) {
			s.Replicas, s.Update.Parallelism, s.Task.Command = 3, parallelism, command
			s.Task.Templates, s.Task.Mounts[0].Subpath = subpath != "", subpath
		})
	}
	const own = "data-{{.Task.Slot}}"
	named := func(_ int, s *swarm.Service) { s.Task.Templates, s.Task.Hostname = true, "db{{.Task.Slot}}" }
	for name, test := range map[string]struct {
		stack *swarm.Stack
		want  string
	}{
		"services":                  {stackOf("etcd", "", "etcd1", "etcd2", "etcd3"), "map[etcd:[etcd1 etcd2 etcd3]]"},
		"all at once":               {replicated("app", 0, own), "map[db:[db]]"},
		"one at a time":             {replicated("app", 1, own), "map[]"},
		"clustered image":           {replicated("etcd", 1, own), "map[db:[db]]"},
		"shared data":               {replicated("app", 2, ""), "map[]"},
		"client of a cluster":       {replicated("app", 1, "", "--replSet=rs0"), "map[]"},
		"replica set of one server": {replicated("mongo", 1, "", "--replSet=rs0"), "map[]"},
		"members with names":        {edited(replicated("mongo", 1, "", "--replSet=rs0"), named), "map[db:[db]]"},
	} {
		if got := fmt.Sprint(Implied(test.stack)); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
