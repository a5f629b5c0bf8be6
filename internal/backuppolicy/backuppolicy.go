// Package backuppolicy decides how each volume is backed up: by x-gitswarm.backup, and otherwise by default.
// The defaults are derived whenever they are needed and never stored, so they change no digest and also apply to
// the stacks that an earlier release accepted. The package is pure; package volumebackup makes the backups.
package backuppolicy

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// The defaults.
const (
	Schedule   = "@daily"
	Keep       = 7
	Continuous = 7 * 24 * time.Hour

	// MaxLiveSize is the size on disk of the largest volume whose files are copied while its services run.
	MaxLiveSize = 10 << 30
)

// minContinuousVersion is the first version of PostgreSQL that can limit the log which a slot retains.
const minContinuousVersion = 13

// Policy describes how one volume is backed up.
type Policy struct {
	// Service is the service that makes the backups. Its Backup is never nil, and has the defaults filled in.
	swarm.Service
	Volume swarm.VolumeID

	// Declared means that the service's x-gitswarm.backup names the volume, if only to change an option.
	Declared bool
	// Automatic means that the Compose file sets no method and no schedule. Such backups stop no service, give way to
	// other work, and copy the files if a dump does not work. Their failure is a note, not a warning.
	Automatic bool
	// OptionalLog means that Backup.Continuous is a default, which lapses if the server or the cluster cannot follow it.
	OptionalLog bool
	// RecoveryPoints means that a migration or a change of major version waits for a copy of the volume.
	RecoveryPoints bool
	// PerNode means that each node has its own data, which no default backup covers. Backup has no schedule then.
	PerNode bool
}

// Of returns the policies of the volumes that a stack's services write, in the order of the services. A volume
// has none if its backups are turned off. Previews have none at all, and the throwaway cluster of `gitswarm up`
// has only those that are declared.
func Of(settings *swarm.ClusterSettings, stack *swarm.StackRecord, services []swarm.Service) (policies []Policy) {
	for i := range services {
		if s := &services[i]; s.Backup != nil && s.PreStart == nil {
			policies = append(policies, declared(stack.Name, s))
		}
	}
	hasDefaults := stack.Preview == nil && !settings.Local
	if hasDefaults {
		policies = append(policies, defaults(stack.Name, services, policies)...)
	}
	for i := range policies {
		p := &policies[i]
		optOut := optOutOf(stack.Name, services, p.Volume)
		wantsPoints := hasDefaults || stack.Preview == nil && p.Backup.BeforeMigrations
		p.RecoveryPoints = wantsPoints && !optOut.RecoveryPoints && !p.PerNode
		logUndecided := p.Backup.Continuous == 0 && !optOut.Continuous
		if logUndecided && !settings.Local && canFollowLog(&p.Service) {
			p.Backup.Continuous, p.OptionalLog = Continuous, true
		}
	}
	for _, p := range policies {
		policies = append(policies, ofOtherReplicas(stack, p)...)
	}
	return policies
}

// ofOtherReplicas repeats the policy of the first replica's implicit volume for those of the other replicas.
func ofOtherReplicas(stack *swarm.StackRecord, first Policy) (policies []Policy) {
	implicit := func(m swarm.Mount) bool { return m.Implicit != 0 && written(stack.Name, m) == first.Volume }
	at := slices.IndexFunc(first.Task.Mounts, implicit)
	for slot := 2; at >= 0 && slot <= max(first.Replicas, stack.Scale[first.Name]); slot++ {
		p := first
		p.Service, p.Backup = first.Replica(slot), new(*first.Backup)
		p.Backup.Volume, p.Volume = p.Task.Mounts[at].Source, written(stack.Name, p.Task.Mounts[at])
		policies = append(policies, p)
	}
	return policies
}

// Find returns the policy of a volume.
func Find(policies []Policy, volume swarm.VolumeID) (Policy, bool) {
	if at := slices.IndexFunc(policies, func(p Policy) bool { return p.Volume == volume }); at >= 0 {
		return policies[at], true
	}
	return Policy{}, false
}

func declared(stack swarm.StackName, service *swarm.Service) Policy {
	backup := *service.Backup
	p := Policy{Service: *service, Volume: swarm.NewVolumeID(stack, backup.Volume), Declared: true}
	p.Backup, p.Automatic = &backup, backup.Schedule == "" && !backup.Dumps()
	hasFileOptions := backup.Incremental || backup.Mask != nil || len(backup.Verify.Command) > 0
	if backup.Continuous > 0 {
		backup.Type = swarm.Postgres
	} else if p.Automatic && !hasFileOptions {
		backup.Type = DumpType(stack, service, p.Volume)
	}
	backup.Schedule = cmp.Or(backup.Schedule, Schedule)
	return p
}

// defaults returns a policy for each volume that has none yet and is not turned off.
func defaults(stack swarm.StackName, services []swarm.Service, declared []Policy) (policies []Policy) {
	var seen []swarm.VolumeID
	for i := range services {
		for _, m := range services[i].Task.Mounts {
			volume := written(stack, m)
			if volume == "" || services[i].PreStart != nil || slices.Contains(seen, volume) {
				continue
			}
			seen = append(seen, volume)
			if _, has := Find(declared, volume); !has && !optOutOf(stack, services, volume).All {
				policies = append(policies, defaultFor(stack, MainUser(stack, services, volume), volume, m.Source))
			}
		}
	}
	return policies
}

func defaultFor(stack swarm.StackName, service *swarm.Service, volume swarm.VolumeID, name string) Policy {
	p := Policy{Service: *service, Volume: volume, Automatic: true, PerNode: service.Mode.PerNode()}
	p.Backup = &swarm.BackupPolicy{Volume: name, Keep: Keep, Type: DumpType(stack, service, volume)}
	p.Backup.Verify.Automatic = new(p.Backup.Dumps()) // a drill of files would only repeat their digest
	if !p.PerNode {
		p.Backup.Schedule = Schedule
	}
	return p
}

// written returns the node-local volume that a mount writes, or "".
func written(stack swarm.StackName, m swarm.Mount) swarm.VolumeID {
	if m.Kind != swarm.MountVolume || m.Source == "" || m.ReadOnly {
		return ""
	}
	return swarm.NewVolumeID(stack, m.Source)
}

func writes(stack swarm.StackName, service *swarm.Service, volume swarm.VolumeID) bool {
	return slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return written(stack, m) == volume })
}

// optOutOf returns what any writer of a volume has turned off.
func optOutOf(stack swarm.StackName, services []swarm.Service, volume swarm.VolumeID) (all swarm.BackupOptOut) {
	for i := range services {
		if own := services[i].BackupOptOut; own != (swarm.BackupOptOut{}) && writes(stack, &services[i], volume) {
			all.All, all.Continuous = all.All || own.All, all.Continuous || own.Continuous
			all.RecoveryPoints = all.RecoveryPoints || own.RecoveryPoints
		}
	}
	return all
}

// MainUser returns the service whose data a volume holds. That is its database server if it has one, and otherwise
// preferably a service that writes it, keeps running and has a standby copy. The list must not be empty.
func MainUser(stack swarm.StackName, services []swarm.Service, volume swarm.VolumeID) (main *swarm.Service) {
	best := -1
	for i := range services {
		s, rank := &services[i], 0
		if main != nil && !s.Task.MountsVolume(stack, volume) {
			continue
		}
		writer := s.PreStart == nil && writes(stack, s, volume)
		awaited := slices.ContainsFunc(services, func(other swarm.Service) bool {
			return slices.ContainsFunc(other.DependsOn, func(d swarm.Dependency) bool {
				return d.Service == s.Name && d.Condition == swarm.ServiceCompleted
			})
		})
		server, _ := dbserver.Of(s)
		dumps := writer && DumpType(stack, s, volume) != ""
		for _, preferred := range []bool{dumps && !server.Assumed, dumps, writer, !ends(s) && !awaited, s.Standby != nil} {
			if rank *= 2; preferred {
				rank++
			}
		}
		if rank > best {
			main, best = s, rank
		}
	}
	return main
}

func ends(s *swarm.Service) bool { return s.Mode.Job() || s.Schedule.Line != "" }

func single(s *swarm.Service) bool {
	replicated := s.Replicas > 1 || s.Mode.PerNode()
	clustered := s.Quorum != "" || s.LeaderLock != ""
	return !replicated && !clustered && !ends(s)
}

// DumpType returns the type of the single database server that keeps its data in a volume, or "".
func DumpType(stack swarm.StackName, service *swarm.Service, volume swarm.VolumeID) swarm.DatabaseType {
	if !single(service) {
		return ""
	}
	if server, _ := dbserver.Of(service); len(server.Data) > 0 && written(stack, server.Data[0]) == volume {
		return server.Type
	}
	return ""
}

// canFollowLog reports whether the definition of a service allows continuous backups. Its server may still refuse.
func canFollowLog(s *swarm.Service) bool {
	major, err := strconv.ParseFloat(s.Image.Major, 64)
	recent := err != nil || major >= minContinuousVersion
	supported := s.Backup.Type == swarm.Postgres && recent && single(s)
	return supported && s.Backup.Target != swarm.NoBackupTarget
}
