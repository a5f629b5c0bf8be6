//go:build workflows

package e2e

import "testing"

const (
	quickServices = "x-quick: &quick {image: REGISTRY/base:1, stop_grace_period: 100ms, deploy: {update_config: {monitor: 100ms}}}\nservices:\n"
	commitProject = "git init -qb main && git add . && git -c user.name=me -c user.email=me@example.org commit -qm shop"
)

func TestWorkflowUpCopiesADataDirectoryThatHasABackup(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": quickServices + `
  db: {<<: *quick, volumes: [./data:/data], x-gitswarm: {backup: {keep: 3}}}
  web: {<<: *quick, volumes: ['.:/src', ./uploads:/uploads], x-gitswarm: {}}
`,
		"shop/.gitignore": "data\nuploads\n", "shop/data/row": "order\n", "shop/uploads/file": "photo\n",
	})
	w.sh(0, "cd shop && "+commitProject+" && gitswarm up && gitswarm exec db cat /data/row", "order")
	w.sh(0, "cd shop && sed -i 's/{}/{backup: {keep: 3}}/' compose.yaml && gitswarm up && gitswarm exec web cat /uploads/file", "is volume uploads", "photo")
	w.sh(0, "cd shop && gitswarm exec db rm /data/row && gitswarm down && gitswarm up && gitswarm exec db -- sh -c '! test -e /data/row'")
}

func TestWorkflowSwitchToGitLeavesNoDataDirectoryBehind(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": quickServices + `
  cron: {image: REGISTRY/base:1, command: 'true', volumes: [./data/cron:/d], x-gitswarm: {schedule: '@yearly'}}
  idle: {image: REGISTRY/base:1, volumes: [./data/idle:/d], deploy: {replicas: 0}}
  moved: {<<: *quick, volumes: [./data/moved:/old]}
  oldname: {<<: *quick, volumes: [./data/renamed:/d], stop_grace_period: 1m,
    command: [sh, -c, 'trap "mv /d/row /d/final; exit" TERM; while :; do sleep 0.1; done']}
`,
		"shop/.gitignore": "data\n", "shop/data/cron/row": "cron-row\n", "shop/data/idle/row": "idle-row\n",
		"shop/data/moved/row": "moved-row\n", "shop/data/renamed/row": "renamed-row\n",
	})
	w.sh(0, "cd shop && gitswarm up && sed -i 's,:/old,:/d,; s/oldname/renamed/' compose.yaml && "+commitProject)
	w.sh(0, "cd shop && gitswarm init --repo . --yes --wait --timeout 2m && rm -r data")
	w.sh(0, "gitswarm volume ls", "shop/data-cron", "shop/data-idle") // which keeps their tasks on this node
	w.sh(0, "gitswarm run shop/cron cat /d/row && gitswarm run shop/idle cat /d/row", "cron-row", "idle-row")
	w.sh(0, "gitswarm exec shop/moved cat /d/row && gitswarm exec shop/renamed -- sh -c '! test -e /d/row && cat /d/final'", "moved-row", "renamed-row")
}

func TestWorkflowSwitchToGitLosesNoWriteToASharedDirectory(t *testing.T) {
	t.Run("after up became healthy", func(t *testing.T) { switchSharedDirectory(t, "gitswarm up && gitswarm status --wait") })
	t.Run("while up is monitored", func(t *testing.T) { switchSharedDirectory(t, "MONITOR=5m gitswarm up") })
}

func switchSharedDirectory(t *testing.T, up string) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": `x-writer: &writer
  image: REGISTRY/base:1
  init: true
  volumes: [./data:/d]
  command: [sh, -c, 'while read row </proc/sys/kernel/random/uuid; do echo $$row >>/d/rows && echo ack $$row; sleep 0.05; done']
services:
  web: {<<: *writer, deploy: {replicas: 2, update_config: {monitor: 100ms}}, healthcheck: {test: 'true', interval: 1s}}
  worker: {<<: *writer, deploy: {update_config: {monitor: '${MONITOR:-100ms}'}}, depends_on: {web: {condition: service_healthy}}}
`,
		"shop/.gitignore": "data\n",
	})
	w.sh(0, "cd shop && "+up+" && "+commitProject+" && gitswarm init --repo . --yes --wait --timeout 2m")
	w.sh(0, "gitswarm logs shop | sed -n 's/.*ack //p' | cat - shop/data/rows | sort -u >written && test -s written")
	w.sh(0, "gitswarm exec shop/worker cat /d/rows | sort | comm -13 - written | (! grep .)")
}

func TestWorkflowUpLeavesOutAProfileThatWasTakenDown(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{"shop/compose.yaml": quickServices + `
  web: *quick
  tool: {<<: *quick, profiles: [tools], volumes: [notes:/d]}
volumes: {notes: {}}
`})
	w.sh(0, "cd shop && gitswarm up --profile tools && gitswarm exec tool touch /d/kept && gitswarm down tool && gitswarm up")
	w.sh(0, "cd shop && gitswarm up --profile tools && gitswarm exec tool ls /d", "kept")
}

func TestWorkflowWatchSyncsAFileThatWasSavedWhileTheDaemonWasDown(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	must(t, w.host.StartDaemon(t.Context()))
	w.save(map[string]string{
		"shop/compose.yaml": quickServices + "  web: {<<: *quick, develop: {watch: [{path: src, action: sync, target: /src}]}}\n",
		"shop/src/page":     "",
	})
	w.sh(0, "cd shop; gitswarm up --watch >../log 2>&1 & echo $! >../pid")
	defer w.sh(0, "kill $(cat pid) || true; cat log")
	w.waitForOutput(w.host, "cat log", "watching for changes")
	w.host.Stop()
	w.save(map[string]string{"shop/src/page": "saved\n"})
	w.waitForOutput(w.host, "cat log", "waiting for the daemon")
	must(t, w.host.StartDaemon(t.Context()))
	w.waitForOutput(w.host, "gitswarm exec shop/web cat /src/page", "saved")
}
