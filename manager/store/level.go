package store

import (
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/swarm"
)

// Level is what this build knows of commands and assignments.
const Level = swarm.Level

// IPv6Level is that of the first build whose agents know networks with IPv6.
const IPv6Level = 5

// InputsLevel is that of the first build that remembers what stacks were read from.
const InputsLevel = 8

// StoppingLevel is that of the first build whose endpoints say how containers are
// stopped.
const StoppingLevel = 8

// NoRoomLevel is that of the first build that knows tasks which stop another one
// first because no node has room for both.
const NoRoomLevel = 8

// ToldLevel is that of the first build that remembers what events said of how a
// stack runs.
const ToldLevel = 9

// LacksLevel is that of the first build that knows why a node runs no containers.
const LacksLevel = 9

// ClaimLevel is that of the first build whose machines keep their instance until they
// restart, and have to ask when another one is the node.
const ClaimLevel = 10

// MoveLevel is that of the first build that moves volumes from node to node.
const MoveLevel = 10

// RunLevel is that of the first build that knows tasks which are no replicas.
const RunLevel = 10

// ApplyLevel is that of the first build that takes stacks by hand.
const ApplyLevel = 10

// PreviewLevel is that of the first build that knows previews of pull requests.
const PreviewLevel = 10

// CertificatesLevel is that of the first build that knows certificates of host names.
const CertificatesLevel = 10

// NewsLevel is that of the first build that sends news.
const NewsLevel = 11

// KnownAsLevel is that of the first build that finds a stack's network by the name that the
// stack gave it.
const KnownAsLevel = 11

// ReviewsLevel is that of the first build that comments on pull requests.
const ReviewsLevel = 12

// IdleLevel is that of the first build that stops previews which nobody asks for.
const IdleLevel = 12

// JobsLevel is that of the first build that trusts CI jobs by their ID tokens.
const JobsLevel = 12

// LoginLevel is that of the first build that lets people in whom an OpenID provider knows.
const LoginLevel = 13

// togetherLevel is that of the first build that knew other managers: whoever is
// one among several has it, also if it says nothing.
const togetherLevel = 2

// since lists what was added to commands and to the nouns in them after level 1,
// with the level of the first build that knows it. What is only reached by way
// of one of these need not be named.
//
// Every field that a stored type gains needs an entry, but only those of commands are refused
// while an older manager votes. Apply may set a field of a snapshot's row only for a command of
// the field's level. Older builds ignore a field of a blob or an assignment, so manager/placement
// must hold back the stacks that depend on it.
var since = sync.OnceValue(func() map[string]int {
	return map[string]int{
		fieldOf[Command]("PutCluster"):                  2,
		fieldOf[Command]("RemoveNode"):                  2,
		fieldOf[Command]("PutToken"):                    2,
		fieldOf[Command]("DropToken"):                   2,
		fieldOf[Command]("PutNetwork"):                  3,
		fieldOf[Command]("DropNetwork"):                 3,
		fieldOf[Command]("PutRegistry"):                 8,
		fieldOf[Command]("DropRegistry"):                8,
		fieldOf[Command]("PutImage"):                    swarm.BuildLevel,
		fieldOf[Command]("DropImage"):                   swarm.BuildLevel,
		fieldOf[swarm.DataSubject]("Image"):             swarm.BuildLevel,
		fieldOf[AgeKey]("Environment"):                  10,
		fieldOf[Command]("PutAgeKey"):                   9,
		fieldOf[Command]("DropAgeKey"):                  9,
		fieldOf[Command]("PutSecret"):                   9,
		fieldOf[Command]("PutBackup"):                   10,
		fieldOf[Command]("DropBackup"):                  10,
		fieldOf[Command]("PutRestore"):                  10,
		fieldOf[Command]("DropRestore"):                 10,
		fieldOf[Command]("DropSecret"):                  9,
		fieldOf[AcceptStack]("Inputs"):                  8,
		fieldOf[AcceptStack]("Applied"):                 ApplyLevel,
		fieldOf[AcceptStack]("Preview"):                 PreviewLevel,
		fieldOf[Command]("NoteInputs"):                  8,
		fieldOf[Command]("UpdateBuilds"):                swarm.BuildLevel,
		fieldOf[swarm.Rendered]("Unbuilt"):              swarm.BuildLevel,
		fieldOf[swarm.Problem]("Builds"):                swarm.BuildLevel,
		fieldOf[Command]("PutCertificate"):              CertificatesLevel,
		fieldOf[Command]("DropCertificate"):             CertificatesLevel,
		fieldOf[Command]("PutIssuer"):                   CertificatesLevel,
		fieldOf[Command]("PutReceiver"):                 NewsLevel,
		fieldOf[Command]("DropReceiver"):                NewsLevel,
		fieldOf[Command]("Tell"):                        NewsLevel,
		fieldOf[Command]("NoteForge"):                   ReviewsLevel,
		fieldOf[Command]("PutImageUpdates"):             swarm.BuildLevel,
		fieldOf[Command]("SetIdle"):                     IdleLevel,
		fieldOf[Command]("MoveVolumes"):                 10,
		fieldOf[Command]("PutVolume"):                   10,
		fieldOf[Operate]("Rebalance"):                   2,
		fieldOf[swarm.Address]("IP6"):                   5,
		fieldOf[swarm.AllocatedNetwork]("Encrypted"):    4,
		fieldOf[swarm.AllocatedNetwork]("IPv6"):         5,
		fieldOf[swarm.AllocatedNetwork]("KnownAs"):      KnownAsLevel,
		fieldOf[swarm.AllocatedNetwork]("Range"):        3,
		fieldOf[swarm.AllocatedNetwork]("Reserved"):     3,
		fieldOf[swarm.AllocatedNetwork]("Shared"):       3,
		fieldOf[swarm.AllocatedNetwork]("Strict"):       3,
		fieldOf[swarm.Applied]("FromDocker"):            swarm.TakesPortsLevel,
		fieldOf[swarm.Applied]("Dir"):                   swarm.VariablesLevel,
		fieldOf[swarm.ClusterSettings]("Local"):         swarm.VariablesLevel,
		fieldOf[swarm.Outbox]("Leaving"):                12,
		fieldOf[swarm.Cluster]("KeyEdition"):            4,
		fieldOf[swarm.Cluster]("KeysSince"):             4,
		fieldOf[swarm.ClusterSettings]("ConduitPort"):   4,
		fieldOf[swarm.ClusterSettings]("TraefikLabels"): 10,
		fieldOf[swarm.ClusterSettings]("Certificates"):  CertificatesLevel,
		fieldOf[swarm.ClusterSettings]("Balancers"):     10,
		fieldOf[swarm.ClusterSettings]("CommitSigners"): 10,
		fieldOf[swarm.ClusterSettings]("HTTPNodes"):     10,
		fieldOf[swarm.ClusterSettings]("Policies"):      11,
		fieldOf[swarm.ClusterSettings]("Login"):         LoginLevel,
		fieldOf[swarm.Decision]("Rebalanced"):           2,
		fieldOf[swarm.Decision]("Told"):                 9,
		fieldOf[swarm.Decision]("Due"):                  10,
		fieldOf[swarm.Desire]("Claims"):                 2,
		fieldOf[swarm.Desire]("Reload"):                 swarm.ReloadLevel,
		fieldOf[swarm.Endpoint]("Callers"):              3,
		fieldOf[swarm.Endpoint]("Fixed"):                3,
		fieldOf[swarm.Endpoint]("Names"):                10,
		fieldOf[swarm.Endpoint]("Older"):                10,
		fieldOf[swarm.Endpoint]("PortNames"):            3,
		fieldOf[swarm.Endpoint]("Routes"):               10,
		fieldOf[swarm.Endpoint]("Stopping"):             8,
		fieldOf[swarm.KeptVolume]("Asked"):              10,
		fieldOf[swarm.KeptVolume]("Mount"):              10,
		fieldOf[swarm.KeptVolume]("Move"):               10,
		fieldOf[swarm.KeptVolume]("Held"):               10,
		fieldOf[swarm.KeptVolume]("Aside"):              10,
		fieldOf[swarm.KeptVolume]("Stamp"):              15,
		fieldOf[swarm.KeptVolume]("StampState"):         15,
		fieldOf[swarm.KeptVolume]("Fault"):              15,
		fieldOf[swarm.Backup]("Stamp"):                  15,
		fieldOf[swarm.Restore]("Before"):                15,
		fieldOf[swarm.Restore]("After"):                 15,
		fieldOf[swarm.NodeDescription]("Volumes"):       15,
		fieldOf[Command]("AdoptVolume"):                 15,
		fieldOf[swarm.Node]("Claim"):                    10,
		fieldOf[swarm.Node]("Copy"):                     8,
		fieldOf[swarm.Node]("Former"):                   10,
		fieldOf[swarm.Node]("Issuer"):                   2,
		fieldOf[swarm.Node]("Key"):                      8,
		fieldOf[swarm.Node]("Renewals"):                 8,
		fieldOf[swarm.Port]("PreferLocal"):              5,
		fieldOf[swarm.Port]("ProxyHeader"):              5,
		fieldOf[swarm.NodeDescription]("DataPath"):      2,
		fieldOf[swarm.NodeDescription]("HostPorts"):     10,
		fieldOf[swarm.NodeDescription]("HostRoutes"):    15,
		fieldOf[swarm.NodeDescription]("Paths"):         swarm.ProbeLevel,
		fieldOf[swarm.NodeDescription]("Instance"):      8,
		fieldOf[swarm.NodeDescription]("Keys"):          4,
		fieldOf[swarm.NodeDescription]("Lacks"):         9,
		fieldOf[swarm.NodeDescription]("Level"):         2,
		fieldOf[swarm.NodeDescription]("LowSpace"):      8,
		fieldOf[swarm.NodeDescription]("Repair"):        6,
		fieldOf[swarm.Preview]("Idle"):                  IdleLevel,
		fieldOf[swarm.Preview]("IdleAfter"):             IdleLevel,
		fieldOf[swarm.Registry]("Mirror"):               10,
		fieldOf[swarm.Resources]("Generic"):             2,
		fieldOf[swarm.Rollout]("Restarts"):              7,
		fieldOf[swarm.Source]("Discovery"):              8,
		fieldOf[swarm.Source]("Proposals"):              swarm.BuildLevel,
		fieldOf[swarm.Source]("Reviews"):                ReviewsLevel,
		fieldOf[swarm.Source]("Unreported"):             ReviewsLevel,
		fieldOf[swarm.Source]("Unreviewed"):             ReviewsLevel,
		fieldOf[swarm.SourceStatus]("PassedOver"):       8,
		fieldOf[swarm.SourceStatus]("Overtaken"):        10,
		fieldOf[swarm.SourceStatus]("Refused"):          15,
		fieldOf[swarm.SourceStatus]("RefusedReason"):    15,
		fieldOf[swarm.LoginSettings]("Scopes"):          15,
		fieldOf[swarm.Notification]("CronJob"):          15,
		fieldOf[swarm.Task]("Claims"):                   2,
		fieldOf[swarm.Task]("NoRoom"):                   8,
		fieldOf[swarm.Task]("Reload"):                   swarm.ReloadLevel,
		fieldOf[swarm.TaskStatus]("Reloaded"):           swarm.ReloadLevel,
		fieldOf[swarm.TaskStatus]("Reloads"):            swarm.ReloadLevel,
		fieldOf[swarm.Task]("Run"):                      10,
		fieldOf[swarm.TrustedPeople]("Issuer"):          LoginLevel,
		fieldOf[swarm.UserToken]("Jobs"):                JobsLevel,
		fieldOf[swarm.UserToken]("People"):              LoginLevel,

		fieldOf[Command]("WriteKV"):          swarm.KVLevel,
		fieldOf[Command]("DropKeyspace"):     swarm.KVLevel,
		fieldOf[swarm.ClusterSettings]("KV"): swarm.KVLevel,

		fieldOf[Command]("PutVariables"):     swarm.VariablesLevel,
		fieldOf[swarm.Rendered]("Variables"): swarm.VariablesLevel,

		fieldOf[Issuer]("EABKeyID"):                      swarm.IngressLevel,
		fieldOf[swarm.CertificateSettings]("EABKeyID"):   swarm.IngressLevel,
		fieldOf[swarm.CertificateSettings]("EABHMACKey"): swarm.IngressLevel,
		fieldOf[swarm.AuthStep]("CORSHosts"):             swarm.IngressLevel,
		fieldOf[swarm.RedirectStep]("Hosts"):             swarm.IngressLevel,

		fieldOf[swarm.NodeDescription]("Unserved"): 15,
		fieldOf[swarm.Route]("GuardHost"):          15,
		fieldOf[swarm.Task]("Exclusive"):           15,
		fieldOf[swarm.TaskStatus]("OOMKills"):      15,
		fieldOf[swarm.TaskStatus]("Unready"):       15,

		fieldOf[Operate]("Stop"):  swarm.VariablesLevel,
		fieldOf[Operate]("Start"): swarm.VariablesLevel,

		fieldOf[Operate]("Promote"):                        swarm.IngressLevel,
		fieldOf[swarm.ClusterSettings]("RollbackOnErrors"): swarm.IngressLevel,
		fieldOf[swarm.Ended]("Analyses"):                   swarm.IngressLevel,
		fieldOf[swarm.Rollout]("Analyses"):                 swarm.IngressLevel,

		fieldOf[AcceptStack]("Released"):     swarm.BuildLevel,
		fieldOf[Operate]("Expedite"):         swarm.BuildLevel,
		fieldOf[swarm.Problem]("Hold"):       swarm.BuildLevel,
		fieldOf[swarm.SourceStatus]("Rules"): swarm.BuildLevel,
		fieldOf[swarm.Rollout]("PreStart"):   swarm.BuildLevel,
		fieldOf[swarm.Rollout]("Completed"):  swarm.BuildLevel,
		fieldOf[swarm.Ended]("PreStart"):     swarm.BuildLevel,
		fieldOf[swarm.Run]("Step"):           swarm.BuildLevel,
		fieldOf[swarm.Run]("Before"):         swarm.BuildLevel,
		fieldOf[swarm.TaskStatus]("Output"):  swarm.BuildLevel,

		fieldOf[swarm.ClusterSettings]("Builds"):  swarm.BuildLevel,
		fieldOf[swarm.NodeDescription]("Builder"): swarm.BuildLevel,
		fieldOf[swarm.BuildSettings]("WriteRate"): swarm.VariablesLevel,

		fieldOf[swarm.ClusterSettings]("Grants"): swarm.VariablesLevel,
		fieldOf[swarm.ClusterSettings]("API"):    swarm.VariablesLevel,
		fieldOf[swarm.NodeDescription]("API"):    swarm.VariablesLevel,
		fieldOf[swarm.Inputs]("Grants"):          swarm.VariablesLevel,

		fieldOf[Command]("Audit"):   swarm.VariablesLevel,
		fieldOf[swarm.Event]("By"):  swarm.VariablesLevel,
		fieldOf[swarm.Run]("Rerun"): swarm.VariablesLevel,

		fieldOf[swarm.SourceStatus]("Environment"): swarm.VariablesLevel,
		fieldOf[swarm.Notification]("Environment"): swarm.VariablesLevel,

		fieldOf[swarm.Cluster]("FloatingIP"):         swarm.IngressLevel,
		fieldOf[swarm.ClusterSettings]("FloatingIP"): swarm.IngressLevel,
		fieldOf[swarm.NodeDescription]("FloatingIP"): swarm.IngressLevel,
		fieldOf[swarm.Notification]("FloatingIP"):    swarm.IngressLevel,

		fieldOf[Command]("Term"):              swarm.RecoveryLevel,
		fieldOf[Command]("AmendBackup"):       swarm.RecoveryLevel,
		fieldOf[Command]("PutBackupTarget"):   swarm.RecoveryLevel,
		fieldOf[Command]("DropBackupTarget"):  swarm.RecoveryLevel,
		fieldOf[Command]("PutStateBackup"):    swarm.RecoveryLevel,
		fieldOf[Command]("UpdateStandby"):     swarm.RecoveryLevel,
		fieldOf[swarm.Backup]("Type"):         swarm.RecoveryLevel,
		fieldOf[swarm.Backup]("Failure"):      swarm.RecoveryLevel,
		fieldOf[swarm.Backup]("Offsite"):      swarm.RecoveryLevel,
		fieldOf[swarm.Backup]("Drill"):        swarm.RecoveryLevel,
		fieldOf[swarm.KeptVolume]("Standby"):  swarm.RecoveryLevel,
		fieldOf[swarm.KeptVolume]("Failover"): swarm.RecoveryLevel,
		fieldOf[swarm.Restore]("Staging"):     swarm.RecoveryLevel,
		fieldOf[swarm.Notification]("Data"):   swarm.RecoveryLevel,
		fieldOf[swarm.Cluster]("Rehearsal"):   swarm.RecoveryLevel,
		fieldOf[swarm.VolumeMove]("Synced"):   swarm.RecoveryLevel,
		fieldOf[swarm.VolumeMove]("Precopy"):  swarm.RecoveryLevel,
		fieldOf[swarm.VolumeMove]("Drain"):    swarm.RecoveryLevel,
		fieldOf[Command]("ImportBackups"):     swarm.RecoveryLevel,
		fieldOf[swarm.Run]("Restore"):         swarm.RecoveryLevel,

		fieldOf[swarm.Route]("IdleTimeout"):    swarm.IngressLevel,
		fieldOf[swarm.Route]("MinUploadRate"):  swarm.IngressLevel,
		fieldOf[swarm.Route]("ConnectTimeout"): swarm.IngressLevel,
		fieldOf[swarm.Route]("QueueTimeout"):   swarm.IngressLevel,
		fieldOf[swarm.Route]("ErrorPage"):      swarm.IngressLevel,
		fieldOf[swarm.Route]("Maintenance"):    swarm.IngressLevel,
		fieldOf[swarm.Route]("ServerName"):     swarm.IngressLevel,

		fieldOf[swarm.GenericResource]("Numbered"): 11,

		// These are only in snapshots.
		fieldOf[meta]("Audits"):                        swarm.VariablesLevel,
		fieldOf[row]("Registry"):                       8,
		fieldOf[row]("AgeKey"):                         9,
		fieldOf[row]("Secret"):                         9,
		fieldOf[row]("Backup"):                         10,
		fieldOf[row]("Restore"):                        10,
		fieldOf[row]("Certificate"):                    CertificatesLevel,
		fieldOf[row]("Issuer"):                         CertificatesLevel,
		fieldOf[row]("Receiver"):                       NewsLevel,
		fieldOf[row]("Told"):                           NewsLevel,
		fieldOf[row]("BackupTarget"):                   swarm.RecoveryLevel,
		fieldOf[row]("StateBackup"):                    swarm.RecoveryLevel,
		fieldOf[row]("Build"):                          swarm.BuildLevel,
		fieldOf[row]("Image"):                          swarm.BuildLevel,
		fieldOf[row]("Audit"):                          swarm.VariablesLevel,
		fieldOf[row]("Variables"):                      swarm.VariablesLevel,
		fieldOf[row]("KV"):                             swarm.KVLevel,
		fieldOf[swarm.StackRecord]("Inputs"):           InputsLevel,
		fieldOf[swarm.StackRecord]("Reread"):           InputsLevel,
		fieldOf[swarm.StackRecord]("Told"):             ToldLevel,
		fieldOf[swarm.StackRecord]("Applied"):          ApplyLevel,
		fieldOf[swarm.StackRecord]("Due"):              10,
		fieldOf[swarm.StackRecord]("Preview"):          PreviewLevel,
		fieldOf[swarm.StackRecord]("Gate"):             swarm.BuildLevel,
		fieldOf[swarm.StackRecord]("Updates"):          swarm.BuildLevel,
		fieldOf[swarm.StackRecord]("Stop"):             swarm.VariablesLevel,
		fieldOf[swarm.StackRecord]("VariablesPending"): swarm.VariablesLevel,
	}
})

// fieldOf returns the key of a field of T in since. It follows T when the type is renamed.
func fieldOf[T any](name string) string { return reflect.TypeFor[T]().String() + "." + name }

// spares reports whether managers of an older build can do without a field. Without
// Restarts a restart that paused begins again for what it did not get to. Without
// Inputs a stack is read again to tell whether a commit touched it. Without Leaving a message
// that is sent again may have another id. Without Exclusive only the reconciler keeps writers apart.
func (c Command) spares(field string) bool {
	switch field {
	case fieldOf[swarm.Rollout]("Restarts"), fieldOf[AcceptStack]("Inputs"), fieldOf[swarm.SourceStatus]("PassedOver"),
		fieldOf[swarm.SourceStatus]("Overtaken"), fieldOf[swarm.Outbox]("Leaving"), fieldOf[swarm.Task]("Exclusive"):
		return true
	case fieldOf[swarm.SourceStatus]("Refused"), fieldOf[swarm.SourceStatus]("RefusedReason"): // a wait for such a commit times out instead
		return true
	}
	return c.harmless()
}

// Speaks reports whether all managers who vote understand a level.
func (s *Store) Speaks(level int) bool {
	spoken, _ := s.spoken()
	return spoken >= level
}

// spoken is the greatest level that all managers who vote understand, and the
// one of them that understands least.
func (s *Store) spoken() (level int, by swarm.NodeID) {
	level, by = Level, s.node
	view := s.View()
	for _, server := range s.servers() {
		id := swarm.NodeID(server.ID)
		if id == s.node {
			continue
		}
		node, _ := view.Node(id)
		if said := max(node.Description.Level, togetherLevel); said < level {
			level, by = said, id
		}
	}
	return level, by
}

// understood refuses a command that some manager's build does not know, and
// which would stop that manager.
func (s *Store) understood(c Command) error {
	level, by := s.spoken()
	if field := tooNew(reflect.ValueOf(&c).Elem(), level, nil); field != "" {
		return fmt.Errorf("manager %s runs an older version that does not support %s: %w: upgrade it first", by, field, ErrLevel)
	}
	return nil
}

// fitting is the command as the managers understand it, as far as nothing is lost
// by that. What an agent or a node reports is told as far as they do: a newer build
// of theirs must not keep a node out while the managers are upgraded.
func (s *Store) fitting(c Command) (Command, error) {
	level, _ := s.spoken()
	if level >= Level || !c.harmless() && c.Decide == nil && c.AcceptStacks == nil && c.Tell == nil {
		return c, nil
	}
	entry, err := encodeEntry(c)
	if err != nil {
		return c, err
	}
	own, err := decodeEntry(entry) // shares nothing with the caller's
	if err != nil {
		return c, err
	}
	tooNew(reflect.ValueOf(&own).Elem(), level, c.spares)
	return own, nil
}

// tooNew returns the first field of v that is set and newer than level. Those that
// drop tells to go are emptied on the way.
func tooNew(v reflect.Value, level int, drop func(field string) bool) string {
	if level >= Level {
		return ""
	}
	return newerThan(v, since(), level, drop)
}

// newerThan is tooNew with a table of levels. It changes v only if drop is set.
func newerThan(v reflect.Value, since map[string]int, level int, drop func(field string) bool) string {
	// Values in maps and interfaces cannot be changed in place, so fields are dropped from a copy.
	inCopy := func(value reflect.Value, replace func(reflect.Value)) string {
		if drop == nil {
			return newerThan(value, since, level, nil)
		}
		own := reflect.New(value.Type()).Elem()
		own.Set(value)
		defer replace(own)
		return newerThan(own, since, level, drop)
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return newerThan(v.Elem(), since, level, drop)
		}
	case reflect.Interface:
		if !v.IsNil() {
			return inCopy(v.Elem(), v.Set)
		}
	case reflect.Map:
		var found []string
		for key, value := range v.Seq2() {
			if field := inCopy(value, func(own reflect.Value) { v.SetMapIndex(key, own) }); field != "" {
				found = append(found, field)
			}
		}
		if len(found) > 0 {
			return slices.Min(found) // the same one in any order of the map
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			if v.Type().Elem().Kind() == reflect.Uint8 {
				return ""
			}
			if field := newerThan(v.Index(i), since, level, drop); field != "" {
				return field
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			field := v.Type().Field(i)
			if !field.IsExported() || v.Field(i).IsZero() {
				continue
			}
			name := v.Type().String() + "." + field.Name
			if since[name] <= level {
				if found := newerThan(v.Field(i), since, level, drop); found != "" {
					return found
				}
				continue
			}
			if drop == nil || !drop(name) {
				return name
			}
			v.Field(i).SetZero()
		}
	}
	return ""
}
