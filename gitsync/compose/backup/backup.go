// Package backup parses and validates the keys that protect a service's volumes: x-gitswarm.backup,
// x-gitswarm.standby and x-gitswarm.failover. It does not run backups or copy data.
package backup

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	defaultKeep = 7 // successful backups to retain
	maxKeep     = 1000
	maxKeepFor  = 10_000 * 24 * time.Hour

	databaseSchedule = "@daily" // stored for a policy with a type; package backuppolicy gives it to the others
)

// parser holds a mapping and the callback that reports errors. Keys are relative to the mapping.
type parser struct {
	keys   map[string]any
	refuse func(key, format string, args ...any)
}

// Read parses the backup key of a service with the given mounts. It calls refuse for each invalid key.
// A value that only turns defaults off has no policy, so it applies to all volumes of the service.
func Read(value any, mounts []swarm.Mount, refuse func(key, format string, args ...any)) (*swarm.BackupPolicy, swarm.BackupOptOut) {
	keys, isMapping := value.(map[string]any)
	if !isMapping {
		text := fmt.Sprint(value)
		if !boolean.IsFalse(text) && !boolean.IsTrue(text) {
			refuse("", `must be false, or a mapping such as {schedule: "15 3 * * *"}`)
		}
		return nil, swarm.BackupOptOut{All: boolean.IsFalse(text)}
	}
	r := parser{keys, refuse}
	optOut := swarm.BackupOptOut{Continuous: r.disabled("continuous"), RecoveryPoints: r.disabled("before_migrations")}
	setsPolicy := func(key string) bool { return key != "continuous" && key != "before_migrations" || !r.disabled(key) }
	if len(keys) > 0 && !slices.ContainsFunc(slices.Collect(maps.Keys(keys)), setsPolicy) {
		return nil, optOut
	}
	return r.policy(mounts), optOut
}

func (r parser) policy(mounts []swarm.Mount) *swarm.BackupPolicy {
	keys, refuse := r.keys, r.refuse
	policy := &swarm.BackupPolicy{
		Volume: r.volume(mounts), Command: r.command("command"), Restore: r.command("restore"),
		Schedule: r.text("schedule"), TimeZone: r.text("time_zone"),
		Type: r.databaseType(), Timeout: r.duration("timeout", time.Second),
	}
	if policy.Type != "" {
		policy.Schedule = cmp.Or(policy.Schedule, databaseSchedule)
		for _, key := range []string{"command", "restore"} {
			if keys[key] != nil {
				refuse(key, "conflicts with type: %s, which has built-in commands; remove one of the two", policy.Type)
			}
		}
	} else if len(policy.Command) == 0 && len(policy.Restore) > 0 {
		refuse("restore", "requires command:, whose output it restores; omit both to back up the volume's files")
	}
	if err := cron.Validate(cmp.Or(policy.Schedule, databaseSchedule), policy.TimeZone); err != nil {
		refuse("schedule", "%v", err)
	}
	r.retention(policy)
	r.offsite(policy)
	if policy.Incremental && hostdir.IsVolume(swarm.NewVolumeID("", policy.Volume)) {
		refuse("incremental", "is not available for a host directory")
	}
	policy.Verify, policy.Mask = r.verify(policy), r.mask(policy)
	policy.Continuous, policy.BeforeMigrations = r.continuous(), r.flag("before_migrations")
	return policy
}

func (r parser) databaseType() swarm.DatabaseType {
	kind := swarm.DatabaseType(r.text("type"))
	switch kind {
	case "", swarm.Postgres, swarm.MySQL, swarm.MariaDB, swarm.Redis, swarm.MongoDB:
	case "valkey":
		return swarm.Redis
	default:
		r.refuse("type", "unknown database type %q; use postgres, mysql, mariadb, redis, valkey or mongodb, or set command: and restore:", kind)
	}
	return kind
}

// offsite parses the target and incremental keys.
func (r parser) offsite(policy *swarm.BackupPolicy) {
	policy.Target = r.text("target")
	if strings.ContainsAny(policy.Target, ":/@ \t\n") {
		// The value is not repeated, because a URL may contain credentials.
		r.refuse("target", "must be the name of one of the cluster's backup targets, or none; the bucket is configured in the cluster, not in the stack")
	} else if _, ok := r.keys["target"].(bool); ok {
		r.refuse("target", "must be the name of a backup target; use none to keep the backups on nodes, or omit it to use the default target")
	}
	if policy.Incremental = r.flag("incremental"); !policy.Incremental {
		return
	}
	if policy.Dumps() {
		r.refuse("incremental", "applies only to backups of the volume's files; remove it, or remove type: and command:")
	} else if policy.Target == swarm.NoBackupTarget {
		r.refuse("incremental", "requires a backup target, which stores the restic repository; remove it, or remove target: none")
	}
}

// RefuseSecond rejects a second backup policy for the same volume. Each volume has a single list of
// backups. With two policies, one service's dump could be passed to another service's restore
// command.
func RefuseSecond(services []swarm.Service, refuse func(service, key, format string, args ...any)) {
	first := make(map[string]string)
	for _, service := range services {
		if service.Backup == nil || service.Backup.Volume == "" {
			continue
		}
		volume := service.Backup.Volume
		if other, taken := first[volume]; taken {
			refuse(service.Name, "x-gitswarm.backup", "service %s already defines a backup for volume %s; remove one of the two", other, volume)
			continue
		}
		first[volume] = service.Name
	}
}

// volume returns the volume to back up. If `volume:` is not set, it defaults to the service's only
// writable volume.
func (r parser) volume(mounts []swarm.Mount) string {
	names := writableVolumes(mounts)
	named := r.text("volume")
	for _, m := range mounts { // the image is not known yet, so any directory may be named
		isNamed := named != "" && (named == m.Volume || path.Clean(named) == hostdir.Path(m))
		writableDirectory := m.Kind == swarm.MountBind && !m.ReadOnly
		if isNamed && writableDirectory {
			return hostdir.VolumeName(m.Source)
		}
	}
	dirs := hostdir.Data(&swarm.Service{Task: swarm.TaskSpec{Mounts: mounts}})
	if onlyDirectories := len(names) == 0 && len(dirs) > 0; onlyDirectories && named == "" {
		if len(dirs) > 1 {
			r.refuse("", "the service writes to several host directories; set volume: to one of their paths")
		}
		return hostdir.VolumeName(dirs[0].Source)
	}
	switch {
	case len(names) == 0:
		r.refuse("", "the service has no writable volume to back up")
	case named != "" && !slices.Contains(names, named):
		r.refuse("volume", "the service does not write to %q; it writes to %s", named, strings.Join(names, ", "))
	case named != "":
		return named
	case len(names) > 1:
		r.refuse("", "the service writes to several volumes; set volume: to one of %s", strings.Join(names, ", "))
	default:
		return names[0]
	}
	return ""
}

// writableVolumes returns the names of the node-local volumes that are mounted read-write.
func writableVolumes(mounts []swarm.Mount) (names []string) {
	for _, mount := range mounts {
		writable := mount.Kind == swarm.MountVolume && mount.Source != "" && !mount.ReadOnly
		if writable && !slices.Contains(names, mount.Source) {
			names = append(names, mount.Source)
		}
	}
	return names
}

// mapping returns a parser for the mapping under key. It returns false if the value is not a mapping.
func (r parser) mapping(key string) (parser, bool) {
	keys, ok := r.keys[key].(map[string]any)
	return parser{keys, func(child, format string, args ...any) {
		r.refuse(strings.TrimSuffix(key+"."+child, "."), format, args...)
	}}, ok
}

// enabled reports whether a key is set and not false. An override file can turn a feature off that way.
func (r parser) enabled(key string) bool {
	return r.keys[key] != nil && !boolean.IsFalse(fmt.Sprint(r.keys[key]))
}

// disabled reports whether a key is set to false.
func (r parser) disabled(key string) bool { return r.keys[key] != nil && !r.enabled(key) }

// flag returns the value of a boolean key.
func (r parser) flag(key string) bool {
	text := r.text(key)
	if text != "" && !boolean.IsTrue(text) && !boolean.IsFalse(text) {
		r.refuse(key, "invalid value %q; must be true or false", text)
	}
	return boolean.IsTrue(text)
}

// duration returns the value of a duration key, or 0 if it is not set or invalid.
func (r parser) duration(key string, minimum time.Duration) time.Duration {
	text := r.text(key)
	if text == "" {
		return 0
	}
	value, err := duration.Parse(text, minimum)
	if err != nil {
		r.refuse(key, "%q is not a duration of at least %s; use a value such as 30s, 5m or 2h", text, minimum)
		return 0
	}
	return value
}

// text returns the value of a scalar key.
func (r parser) text(key string) string {
	switch value := r.keys[key].(type) {
	case nil:
		return ""
	case []any, map[string]any:
		r.refuse(key, "must be a string")
		return ""
	default:
		return strings.TrimSpace(fmt.Sprint(value))
	}
}

// command returns the arguments of a command, given either as a list or as a string that is split
// like the Compose command key.
func (r parser) command(key string) []string {
	list, ok := r.keys[key].([]any)
	if !ok {
		words, err := shellwords.Split(r.text(key))
		if err != nil {
			r.refuse(key, "%v", err)
		}
		if at := slices.IndexFunc(words, func(word string) bool { return word == "|" || word == ">" || word == "<" }); at >= 0 {
			r.refuse(key, `is not run by a shell, so %s would be passed as an argument; use ["sh", "-c", "…"] if you need one, but note that a failure before a | may go unnoticed`, words[at])
		}
		return words
	}
	var words []string
	for _, item := range list {
		if _, nested := item.(map[string]any); nested || item == nil {
			r.refuse(key, "must be a list of strings")
			return nil
		}
		words = append(words, fmt.Sprint(item))
	}
	return words
}

// retention parses the keep key, which is a number of backups, a maximum age in days, or a mapping
// of periods.
func (r parser) retention(policy *swarm.BackupPolicy) {
	if keep, ok := r.mapping("keep"); ok {
		last := keep.count("last")
		policy.Periods = swarm.KeepPeriods{Daily: keep.count("daily"), Weekly: keep.count("weekly"), Monthly: keep.count("monthly")}
		if last == 0 && policy.Periods == (swarm.KeepPeriods{}) {
			r.refuse("keep", "retains no backups; set last, daily, weekly or monthly, as in {daily: 7, weekly: 4}")
		}
		policy.Keep = max(last, 1) // 0 would mean unlimited
		return
	}
	text := r.text("keep")
	if text == "" {
		policy.Keep = defaultKeep
		return
	}
	if number, err := strconv.Atoi(text); err == nil && number > 0 && number <= maxKeep {
		policy.Keep = number
		return
	}
	// Hours and minutes are not accepted: "6m" is more likely to mean months.
	if age, err := duration.Parse(text, 24*time.Hour); err == nil && age <= maxKeepFor && strings.ContainsAny(text[len(text)-1:], "dw") {
		policy.KeepFor = age
		return
	}
	r.refuse("keep", "%q is not a valid retention; use a number of backups up to 1000, such as 7, or an age in days, such as 30d", text)
}

// count returns the value of a key of the keep mapping, or 0 if it is not set.
func (r parser) count(key string) int {
	text := cmp.Or(r.text(key), "0")
	number, err := strconv.Atoi(text)
	if err != nil || number < 0 || number > maxKeep {
		r.refuse(key, "%q is not a valid number of backups; use a number up to %d", text, maxKeep)
		return 1
	}
	return number
}
