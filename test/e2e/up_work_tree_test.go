package e2e

import "testing"

func TestUpRunsTheWorkingTreeAndGitKeepsItsData(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": `x-quick: &quick {image: REGISTRY/base:1, stop_grace_period: 100ms, deploy: {update_config: {monitor: 100ms}}}
services:
  db: {<<: *quick, volumes: [./data:/data]}
  web:
    <<: *quick
    depends_on: [db]
    env_file: .env
    environment: {SEEN: '${WORD}'}
    volumes: ['${PWD}:/src', ./data:/src/data]
  tool: {<<: *quick, profiles: [tools], volumes: [~/cache:/cache]}
`,
		"shop/.gitignore": ".env\nvendor\ndata\n", "shop/.env": "WORD=file\n", "shop/vendor/lib": "library\n", "shop/page": "one\n",
		"crash/compose.yaml": "services: {web: {image: REGISTRY/base:1, command: [sh, -c, 'sleep 0.4; exit 3'], restart: 'no'}}",
		"lost/compose.yaml": "services: {web: {image: REGISTRY/base:1, networks: [proxy], volumes: ['files:/files']}}\n" +
			"networks: {proxy: {external: true}}\nvolumes: {files: {external: true, name: blog/files}}",
	})
	const commit = "git add . && git -c user.name=me -c user.email=me@example.org commit -qm shop"
	in := func(exit int, line string, parts ...string) {
		t.Helper()
		w.sh(exit, "export HOME=$PWD SUDO_USER=; cd shop; "+line, parts...)
	}

	in(0, "git init -qb main && "+commit+" && gitswarm up db && ! gitswarm ps | grep web")
	in(1, "gitswarm run web true", "gitswarm up web")
	in(0, "WORD=shell gitswarm up", "./ lacks what git ignores: .env, vendor/", "./data becomes a volume", "not set: WORD")
	in(0, "gitswarm exec web -- sh -c 'cat /src/vendor/lib /src/.env; echo $WORD/$SEEN; touch /tmp/same'", "library", "WORD=file", "file/shell")
	in(0, "echo two >page && cd vendor && gitswarm exec web cat /src/page /tmp/same", "two")
	in(0, "gitswarm run web -- sh -c 'echo migrated >/src/made' && gitswarm exec db -- sh -c 'echo order >/data/row' && cat made data/row", "migrated", "order")
	in(0, "gitswarm down db && ! gitswarm ps | grep -e web -e db", "removed the containers of db, web")
	in(0, "gitswarm up tool && gitswarm exec tool touch /cache/file && ls ../cache/file && ! gitswarm ps | grep web")
	in(0, "gitswarm stop && gitswarm up && gitswarm logs && gitswarm logs db web && gitswarm exec web cat /src/data/row", "order")

	in(0, "gitswarm exec tool ls /cache/file") // its profile was not selected again
	in(0, "gitswarm down tool && gitswarm up && ! gitswarm ps | grep tool")

	w.sh(4, "cd lost && gitswarm up", "network not found", "gitswarm network create proxy", "volume not found")
	w.sh(2, "cd crash && gitswarm up")
	w.sh(0, "gitswarm down -p crash")
	w.sh(2, "cd crash && sed -i \"s/, restart: 'no'//\" compose.yaml && gitswarm up", "web keeps exiting with code 3")
	w.sh(0, "gitswarm down -p crash")

	in(0, "gitswarm init --repo . --yes --wait --timeout 2m && rm -r data && gitswarm exec shop/db cat /data/row && gitswarm volume ls", "order", "shop/data")
	in(0, "gitswarm rollback shop --wait && gitswarm exec shop/db cat /data/row", "order")
}

func TestUpWatchSyncsFilesThatOutlastARestart(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"site/compose.yaml": `services:
  web:
    image: REGISTRY/base:1
    command: [sh, -c, 'cp /conf/word /tmp/started; ! grep -q crash /tmp/started && exec /app']
    stop_grace_period: 100ms
    deploy: {update_config: {monitor: 100ms}, restart_policy: {delay: 100ms}}
    volumes: [./media:/src/media]
    healthcheck: {test: test -e /src/first -o -e /src/media/ready, interval: 200ms, start_period: 10m, start_interval: 200ms}
    develop:
      watch:
        - {path: src, action: sync, target: /src, ignore: ['*.log'], initial_sync: true}
        - {path: conf, action: sync+restart, target: /conf}
        - {path: hook, action: sync+exec, target: /hook, exec: {command: cp /hook /tmp/hooked}}
        - {path: linked, action: sync, target: /tmp/link}
  once:
    image: REGISTRY/base:1
    user: 1000:1001
    command: [sh, -c, 'test -e /input && echo $$(cat /input) as $$(stat -c %u:%g /input); true']
    develop: {watch: [{path: input, action: sync+restart, target: /input}]}
`,
		"site/media/photo": "precious", "site/src/media/photo": "", "site/linked/other": "", "site/input": "",
		"site/src/first": "initial", "site/src/gone": "", "site/conf/other": "", "site/hook": "",
	})
	w.sh(0, "cd site; gitswarm up --watch >../log 2>&1 & echo $! >../pid")
	defer w.sh(0, "kill $(cat pid) || true; cat log; gitswarm down -p site")
	await := func(command, want string) {
		t.Helper()
		w.waitForOutput(w.host, "cat log >&2; gitswarm exec site/web -- sh -c '"+command+"'", want)
	}
	await("cat /src/first && touch /tmp/same && ln -s /etc /tmp/link", "initial")

	w.sh(0, "cd site; rm -r src/gone src/media; echo linked >linked/file; touch src/a.log; echo saved >src/page; echo executed >hook")
	await("test -e /tmp/same -a ! -e /src/gone -a ! -e /src/a.log && echo $(cat /src/page /tmp/hooked /etc/file /src/media/photo)", "saved executed linked precious")

	w.save(map[string]string{"site/conf/word": "configured\n"})
	await("test ! -e /src/gone && echo $(cat /tmp/started /src/page /src/media/photo)", "configured saved precious")

	w.save(map[string]string{"site/conf/word": "crash\n"})
	w.waitForOutput(w.host, "gitswarm ps --all site", "failed")
	w.save(map[string]string{"site/conf/word": "repaired\n"})
	await("cat /tmp/started", "repaired")

	w.save(map[string]string{"site/input": "ran again\n"})
	w.waitForOutput(w.host, "gitswarm logs site/once", "ran again as 1000:1001")

	w.sh(0, "gitswarm scale site/web=2")
	w.waitForOutput(w.host, "gitswarm exec site/web.2 -- cat /src/first", "initial")

	w.sh(0, "gitswarm scale site/web=0 --wait")
	w.waitForOutput(w.host, "gitswarm ps --all site | grep -q web || echo none left", "none left")
	w.sh(0, "gitswarm scale site/web=1")
	await("test -e /src/first && echo $(cat /src/page /conf/word)", "saved repaired")

	w.sh(0, "kill $(cat pid); cd site; rm src/page; touch media/ready; gitswarm up && gitswarm exec site/web.1 -- sh -c 'test ! -e /src/page'")
}

func TestUpProvidesAnUncommittedDotEnvAsItIsWritten(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": `services:
  web:
    image: REGISTRY/base:1
    stop_grace_period: 100ms
    env_file: [{path: .env, format: raw}]
    secrets: [env]
secrets: {env: {file: .env}}`,
		"shop/.env": "# local\nWORD='quoted' #kept\n",
	})
	w.sh(0, "cd shop && gitswarm up && gitswarm exec web cat /run/secrets/env | cmp - .env")
	w.sh(0, "gitswarm exec shop/web env", "WORD='quoted' #kept")
}

func TestDownKeepsTheBackupsOfAKeptVolume(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{"shop/compose.yaml": `services:
  db: {image: REGISTRY/base:1, stop_grace_period: 100ms, deploy: {update_config: {monitor: 100ms}}, volumes: ['data:/data'], x-gitswarm: {backup: {keep: 3}}}
volumes: {data: {}}`})
	w.sh(0, "cd shop && gitswarm up && gitswarm exec db -- sh -c 'echo order >/data/row' && gitswarm volume backup shop/data")
	w.sh(0, "gitswarm status shop --wait") // the backup has stopped the service, and ends before it runs again
	w.sh(0, "cd shop && gitswarm exec db rm /data/row && gitswarm down", "stores volume backups")
	w.sh(0, "cd shop && gitswarm up && gitswarm volume restore shop/data && gitswarm exec db cat /data/row", "order")
	w.sh(0, "gitswarm exec shop/db rm /data/row && gitswarm backup download shop/data -o - | gitswarm volume restore shop/data --file -", "gitswarm volume undo shop/data 2")
	w.sh(0, "gitswarm exec shop/db cat /data/row", "order")
	w.sh(0, "cd shop && gitswarm down -v", "removed the local cluster")
}

func TestUpDecryptsAMountedFileThatWasRemovedAndRestored(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": "services: {web: {image: REGISTRY/base:1, stop_grace_period: 100ms, deploy: {update_config: {monitor: 100ms}}, volumes: [./src:/src]}}",
		"shop/src/password": "swordfish\n",
	})
	w.sh(0, "cd shop && gitswarm up && gitswarm secret encrypt src/password && gitswarm up")
	w.sh(0, "cd shop && mv src/password saved && gitswarm restart --wait && test ! -e src/password")
	w.sh(0, "cd shop && cp saved src/password && gitswarm up && gitswarm exec web cat /src/password", "swordfish")
}

func TestSwitchToGitCopiesTheDataOfAServiceThatUpLeftOut(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"shop/compose.yaml": `services:
  web: &quick {image: REGISTRY/base:1, stop_grace_period: 100ms, deploy: {update_config: {monitor: 100ms}}}
  db: {<<: *quick, volumes: [./data:/data]}`,
		"shop/.gitignore": "data\n", "shop/data/row": "order\n",
	})
	w.sh(0, "cd shop && git init -qb main && git add . && git -c user.name=me -c user.email=me@example.org commit -qm shop && gitswarm up web")
	w.sh(0, "cd shop && gitswarm init --repo . --yes --wait --timeout 2m && gitswarm exec shop/db cat /data/row", "order")
}
