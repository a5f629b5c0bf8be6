package e2e

import "strings"

// A commandSetup describes how to run a documented command that needs preparation or does not exit
// with 0.
type commandSetup struct {
	prefix        string            // of the command; the longest match wins
	before, after []string          // run on the manager, or on the spare host if prefixed with "spare$ "
	overrides     map[string]string // placeholder values for this command only
	spare         bool              // run on the spare host
	endless       bool              // interrupted by timeout(1), which exits with 124
	exit          int
	anyExit       bool // accept any exit code
}

func setupFor(command string) (found commandSetup) {
	for _, w := range commandSetups {
		if strings.HasPrefix(command, w.prefix) && len(w.prefix) > len(found.prefix) {
			found = w
		}
	}
	return found
}

// removedNode maps node placeholders to a node that has left the cluster.
var removedNode = map[string]string{"w2": "n5", "w3": "n5", "NODE": "n5", "ID": "n5"}

// addProdContext creates the context that examples call prod. It retries because a manager may
// still serve a certificate from a CA that was just rotated.
var addProdContext = []string{"gitswarm user add ben --role admin -q > token", "gitswarm cluster inspect", "soon gitswarm context add prod --replace --host https://m1.example.com:2380 --token-file token --ca-pin sha256:…"}

// Lines that join the spare host to the cluster and remove it again.
var (
	joinSpare   = []string{"gitswarm node join-token worker -q > token", "spare$ gitswarm join --token-file token 10.0.0.1 --availability drained"}
	leaveSpare  = []string{"spare$ gitswarm leave --force"}
	removeSpare = []string{"forget"}
)

// inProject runs a command in the Compose project of the `up` examples, and upProject deploys that
// project on the spare host.
var (
	inProject = map[string]string{"gitswarm": "cd ../project && gitswarm"}
	upProject = []string{"spare$ cd ../project && gitswarm up"}
)

// Lines that make the spare host a cluster with one environment.
var (
	initProduction = []string{"spare$ gitswarm init --repo /srv/git/stacks.git --env production --yes --wait"}
	initStaging    = []string{"spare$ gitswarm init --repo /srv/git/stacks.git --env staging --yes --wait"}
)

// earlierChange is the newest change of shop to which it can be rolled back.
const earlierChange = "$(gitswarm stack history shop | awk '/ available / { print $1; exit }')"

var applyPreview = []string{"propose", "gitswarm preview apply --name pr-42 --ref COMMIT --wait"}

var commandSetups = []commandSetup{
	{prefix: "gitswarm doctor", anyExit: true}, // the result depends on the host
	{prefix: "sudo gitswarm doctor", anyExit: true},

	{prefix: "gitswarm import", anyExit: true}, // lab hosts have no Docker

	{prefix: "gitswarm up", spare: true, overrides: inProject, after: leaveSpare},
	{prefix: "gitswarm up --watch", spare: true, endless: true, before: upProject, overrides: inProject, after: leaveSpare},
	{prefix: "gitswarm down", spare: true, before: upProject, overrides: inProject},
	{prefix: "gitswarm down worker", spare: true, before: upProject, overrides: inProject, after: leaveSpare},
	{prefix: "gitswarm down -p shop-dev", spare: true, before: []string{"spare$ cd ../project && gitswarm up -p shop-dev"}},
	{prefix: "gitswarm restart shop/web --no-cache", spare: true, before: upProject, after: leaveSpare},
	{prefix: "gitswarm logs --build -f shop/web", spare: true, before: upProject, overrides: inProject, after: leaveSpare},

	{prefix: "gitswarm init", spare: true, after: leaveSpare},
	{prefix: "gitswarm init --repo URL", spare: true, overrides: map[string]string{"URL": "/srv/git/stacks.git"}, after: leaveSpare},
	{prefix: "gitswarm cluster restore", spare: true, before: []string{"gitswarm cluster backup cluster.gsb --key-file key"}, after: leaveSpare},
	{prefix: "gitswarm join", spare: true, before: []string{"gitswarm node join-token worker", "gitswarm node join-token worker -q > token"}, after: append(leaveSpare, "forget")},
	{prefix: "gitswarm leave", spare: true, before: joinSpare, after: removeSpare},
	{prefix: "systemctl disable", spare: true, before: joinSpare, after: []string{"spare$ systemctl start gitswarm", "forget"}},
	{prefix: "systemctl ", spare: true},
	{prefix: "systemctl stop gitswarm", spare: true, after: []string{"spare$ systemctl start gitswarm"}},
	{prefix: "gitswarm daemon", spare: true, endless: true, overrides: map[string]string{"gitswarm daemon": "gitswarm daemon --data-dir try/data --run-dir try/run", "--data-dir /tmp/try/data": "", "--run-dir /tmp/try/run": ""}},
	{prefix: "gitswarm ui", endless: true},
	{prefix: "gitswarm ui --context prod", endless: true, before: addProdContext},
	{prefix: "gitswarm validate stacks", before: []string{"mkdir -p stacks/shop && printf 'services: {web: {image: nginx}}\\n' > stacks/shop/compose.yaml"}, after: []string{"rm -r stacks"}}, // normally written by import
	{prefix: "gitswarm cluster unlock", overrides: map[string]string{"gitswarm cluster unlock": "gitswarm cluster unlock < key"}, spare: true, before: []string{"spare$ gitswarm init", "spare$ gitswarm cluster set --autolock=true", "spare$ gitswarm cluster unlock-key -q > key", "spare$ systemctl restart gitswarm"}, after: leaveSpare},
	{prefix: "gitswarm cluster unlock-key", before: []string{"gitswarm cluster set --autolock=true"}, after: []string{"gitswarm cluster set --autolock=false"}},
	{prefix: "gitswarm cluster set --autolock=true", after: []string{"gitswarm cluster set --autolock=false"}},

	{prefix: "gitswarm node rm", before: append(joinSpare, "spare$ gitswarm leave"), overrides: removedNode, after: removeSpare},
	{prefix: "gitswarm node rm w2 --yes", before: append(joinSpare, "spare$ gitswarm leave"), overrides: map[string]string{"gitswarm": "soon gitswarm", "w2": "n5"}, after: removeSpare},
	{prefix: "gitswarm node drain", after: []string{"gitswarm node activate w1 w2", "while gitswarm volume ls | grep -q 'moving to'; do sleep 0.1; done"}},
	{prefix: "gitswarm plan --without zone=a", before: []string{"gitswarm node label w3 zone=a"}, after: []string{"gitswarm node label w3 zone-"}},
	{prefix: "gitswarm plan --without zone=a --exit-code", anyExit: true, before: []string{"gitswarm node label w3 zone=a"}, after: []string{"gitswarm node label w3 zone-"}}, // w3 may have a volume
	{prefix: "gitswarm node pause", after: []string{"gitswarm node activate w2"}},
	{prefix: "gitswarm node promote", after: []string{"gitswarm node demote w2 w3"}},
	{prefix: "gitswarm node demote", before: []string{"gitswarm node promote w2 w3"}, after: []string{"gitswarm node demote w2 w3"}},

	{prefix: "gitswarm source add", after: []string{"gitswarm source rm $(other)"}},
	{prefix: "gitswarm source add --env staging", spare: true, before: initProduction, after: leaveSpare},
	{prefix: "gitswarm source sync --env staging", spare: true, before: initStaging, after: leaveSpare},
	{prefix: "gitswarm source rm --env staging", spare: true, before: initStaging, overrides: map[string]string{"--purge": "--purge --yes"}, after: leaveSpare}, // there is no terminal to confirm on
	{prefix: "gitswarm source rm", before: []string{"gitswarm source add --repo https://example.com/team/more.git"}, overrides: map[string]string{"src-5c1d2e3f": "$(other)"}},
	{prefix: "gitswarm source set SOURCE --environment", before: []string{"gitswarm source add --repo https://git.example.org/team/stacks.git --environment production"}, overrides: map[string]string{"SOURCE": "$(other)", "NAME": "staging"}, after: []string{"gitswarm source rm $(other)"}},
	{prefix: "gitswarm source set SOURCE --branch", after: []string{"gitswarm source set SOURCE --branch main"}},
	{prefix: "gitswarm source set src-5c1d2e3f --branch", after: []string{"gitswarm source set SOURCE --branch main"}},
	{prefix: "gitswarm approve", before: []string{"gitswarm source add --repo https://example.com/team/more.git"}, after: []string{"gitswarm source rm $(other)"}},

	{prefix: "gitswarm var", before: []string{
		"printf 'LOG_LEVEL=info\\nDOMAIN=example.org\\n' | tee .env.preview > .env", "gitswarm var import shop .env",
	}, after: []string{"rm .env .env.preview"}},

	{prefix: "gitswarm var get", before: []string{"gitswarm var set shop DOMAIN=example.org"}, overrides: map[string]string{"DB_PASSWORD": "DOMAIN", "pr-42-shop": "shop"}},

	{prefix: "gitswarm stats hello", overrides: map[string]string{"hello": "shop"}},
	{prefix: "gitswarm stats shop --since c-17", overrides: map[string]string{"c-17": earlierChange}},
	{prefix: "gitswarm stats --node m1", overrides: map[string]string{"m1": "n1"}},

	{prefix: "gitswarm kv", before: []string{
		"gitswarm kv set shop config/color blue", "gitswarm kv export shop | tee logo.png > keys.json",
	}, overrides: map[string]string{"--cas 42": "--cas $(gitswarm kv ls shop config/color | awk 'NR == 2 {print $4}')"}},

	{prefix: "gitswarm rollback", after: []string{"gitswarm retry shop --wait"}},
	{prefix: "gitswarm rollback shop c-42", overrides: map[string]string{"c-42": earlierChange}, after: []string{"gitswarm retry shop --wait"}},
	{prefix: "gitswarm rollback STACK ID", overrides: map[string]string{"ID": earlierChange}, after: []string{"gitswarm retry shop --wait"}},
	{prefix: "gitswarm restart", after: []string{"gitswarm status shop --wait"}},
	{prefix: "gitswarm canary promote", anyExit: true}, // shop has no canary; see TestRolloutsAreJudgedByRequests
	{prefix: "gitswarm retry blog", before: []string{"fails"}},
	{prefix: "gitswarm stack apply", after: []string{"gitswarm stack resume shop --wait"}},
	{prefix: "gitswarm stack resume", before: []string{"gitswarm stack suspend shop"}, overrides: map[string]string{"NAME": "shop"}},
	{prefix: "gitswarm stack expedite shop", spare: true, before: []string{
		"spare$ gitswarm init --repo https://example.com/team/windows.git --env production --yes --wait", "spare$ cd ../windows && hold",
	}, after: leaveSpare},
	{prefix: "gitswarm stop", after: []string{"gitswarm start shop --wait"}},
	{prefix: "gitswarm start", before: []string{"gitswarm stop shop --wait"}},
	{prefix: "gitswarm port-forward", endless: true},
	{prefix: "gitswarm cp", before: []string{"mkdir -p uploads && gitswarm cp uploads/. shop/web.1:/data"}, overrides: map[string]string{"shop/web:": "shop/web.1:"}},
	{prefix: "gitswarm stack suspend", after: []string{"gitswarm stack resume shop"}},
	{prefix: "gitswarm scale shop/web=0", after: []string{"gitswarm scale shop/web=2 shop/db=1 --wait"}},

	{prefix: "gitswarm context add", before: []string{"gitswarm user add ben --role admin -q > token", "gitswarm cluster inspect", "gitswarm context rm prod || true"}},
	{prefix: "gitswarm --context prod", before: addProdContext},
	{prefix: "gitswarm context add prod --replace", before: addProdContext},
	{prefix: "gitswarm context use prod", after: []string{"gitswarm context use"}},
	{prefix: "gitswarm user add ana", after: []string{"gitswarm user rm ana"}},
	{prefix: "gitswarm user rm ana", before: []string{"gitswarm user add ana --role viewer"}},
	{prefix: "gitswarm user trust github", after: []string{"gitswarm user rm github:org/stacks@refs/heads/main"}},
	{prefix: "gitswarm user trust github --repo org/stacks --role operator", after: []string{"gitswarm user rm github:org/stacks@refs/heads/main"}},
	{prefix: "gitswarm user trust gitlab", after: []string{"gitswarm user rm gitlab:group/stacks@refs/heads/main"}},
	{prefix: "gitswarm user trust gitlab --project group/stacks --env staging", spare: true, before: initStaging, after: leaveSpare},
	{prefix: "gitswarm user trust forgejo", after: []string{"gitswarm user rm forgejo:org/stacks@refs/heads/main"}},
	{prefix: "gitswarm user rm github:org/stacks", before: []string{"gitswarm user trust github --repo org/stacks --ref any"}},
	{prefix: "gitswarm user add pipeline", after: []string{"gitswarm user rm pipeline"}},
	{prefix: "gitswarm user add pipeline --role ci --env staging", spare: true, before: initStaging, after: leaveSpare},
	{prefix: "gitswarm user rm pipeline", before: []string{"gitswarm user add pipeline --role ci"}},

	{prefix: "curl ", overrides: map[string]string{"curl": "soon curl"}}, // a certificate was just removed
	{prefix: "gitswarm cert rm", before: []string{"gitswarm cert set shop.pem shop.key"}},
	{prefix: "gitswarm cert rm --order-first", anyExit: true, before: []string{"gitswarm cert set shop.pem shop.key"}}, // this cluster has no ACME CA
	{prefix: "gitswarm cert retry", overrides: map[string]string{"gitswarm": "soon gitswarm"}, before: []string{"gitswarm cluster set --acme-url https://ca.example.org/acme/directory --acme-root root.pem"}, after: []string{"gitswarm cluster set --acme-url off"}},
	{prefix: "gitswarm cluster set --acme-url https", after: []string{"gitswarm cluster set --acme-url off"}},
	{prefix: "gitswarm cluster set --acme-by-dns", after: []string{"gitswarm cluster set --acme-by-dns=false"}},
	{prefix: "gitswarm cluster set --http-nodes", after: []string{
		"while curl -ksm 2 --connect-to ::W1_ADDRESS: https://shop.example.org; do sleep 0.1; done", // until w1 closes its ports
		"gitswarm route check shop.example.org",
		"gitswarm cluster set --http-nodes ''", "soon gitswarm route check shop.example.org",
	}},
	{prefix: "gitswarm cluster set --api-domain", after: []string{"gitswarm cluster set --api-domain ''"}},
	{prefix: "gitswarm policy revoke", before: []string{"gitswarm policy grant shop/web capability NET_ADMIN"}},
	{prefix: "gitswarm cluster set --commit-signers", after: []string{"gitswarm cluster set --commit-signers ''"}},
	{prefix: "gitswarm cluster set --traefik-labels", after: []string{"gitswarm cluster set --traefik-labels=false"}},
	{prefix: "gitswarm notify test", before: []string{"gitswarm notify add ops - < url"}},
	{prefix: "gitswarm preview apply", before: []string{"propose"}},
	{prefix: "gitswarm preview apply --name pr-$NUMBER", before: []string{"propose"}, overrides: map[string]string{"--image web": "--image shop/web"}}, // blog has a web too
	{prefix: "gitswarm preview inspect pr-42", before: applyPreview, after: []string{"gitswarm preview rm pr-42"}},
	{prefix: "gitswarm preview extend pr-42", before: applyPreview},
	{prefix: "gitswarm run pr-42-shop", before: applyPreview, after: []string{"gitswarm preview rm pr-42"}},
	{prefix: "gitswarm registry set docker.io", after: []string{"gitswarm registry logout docker.io"}},
	{prefix: "gitswarm secret recipient --env", before: []string{"gitswarm source add --repo https://git.example.org/team/stacks.git --environment production"}, after: []string{"gitswarm source rm $(other)"}},
	{prefix: "gitswarm secret rm db_password", before: []string{"gitswarm secret set db_password < password.txt"}},
	{prefix: "gitswarm secret rm --config", before: []string{"gitswarm secret set --config nginx.conf < nginx.conf"}},

	{prefix: "gitswarm network create public", after: []string{"gitswarm network rm public"}},
	{prefix: "gitswarm network create vault", after: []string{"gitswarm network rm vault"}},

	{prefix: "gitswarm volume create media --node", after: []string{"gitswarm volume rm media"}},
	{prefix: "gitswarm volume rm shop/old", before: []string{"gitswarm volume create shop/old"}},
	{prefix: "gitswarm volume abandon", before: []string{"put w2 w1", "gitswarm scale shop/db=0 --wait"}, after: []string{"gitswarm scale shop/db=1 --wait", "soon gitswarm exec shop/db -- sh -c 'echo rows > /data/rows'"}}, // backups read this file
	{prefix: "gitswarm volume create films", after: []string{"gitswarm volume rm films"}},
	{prefix: "gitswarm volume create NAME", after: []string{"gitswarm volume rm NAME"}},
	{prefix: "gitswarm volume rm NAME", before: []string{"gitswarm volume create NAME"}},
	{prefix: "gitswarm volume rm shop/data", before: []string{"gitswarm volume create shop/old"}, overrides: map[string]string{"shop/data": "shop/old"}}, // shop/data is in use
	{prefix: "gitswarm volume rm shop/data --node w2", before: []string{"put w2 w1", "gitswarm volume move shop/data w1"}},
	{prefix: "gitswarm volume rm STACK/VOLUME --node NODE", before: []string{"put w2 w1", "gitswarm volume move shop/data w1"}},
	{prefix: "gitswarm volume move", before: []string{"put w1 w2"}},
	{prefix: "gitswarm volume move shop/db.2 w3", before: []string{"put w1 w2"}, overrides: map[string]string{"shop/db.2": "shop/db.1"}, after: []string{"put w1 w3"}},
	{prefix: "gitswarm volume move shop/db-data --cancel", before: []string{"put w1 w2", "gitswarm exec shop/db -- dd if=/dev/zero of=/data/much bs=1M count=300", "(gitswarm volume move shop/data w2 > moving 2>&1 &) && until grep -q 'moving to' moving; do sleep 0.01; done"}, after: []string{"gitswarm status shop --wait && gitswarm exec shop/db -- rm /data/much"}},
	{prefix: "gitswarm backup rm", before: []string{"gitswarm volume backup shop/data", "gitswarm backup ls shop/data"}},
	{prefix: "gitswarm backup verify", before: []string{"soon gitswarm volume backup shop/data", "gitswarm backup ls shop/data"}},
	{prefix: "gitswarm backup download blog/uploads", before: []string{"gitswarm backup ls shop/data"}, overrides: map[string]string{"blog/uploads": "shop/data", "tar --zstd -t": "wc -c"}},                                     // a dump
	{prefix: "gitswarm volume backup ", overrides: map[string]string{"gitswarm": "soon gitswarm"}},                                                                                                                               // the service must have been healthy for a while
	{prefix: "gitswarm volume undo", before: []string{"soon gitswarm exec shop/db -- dd if=/dev/zero of=/data/old count=1", "soon gitswarm volume backup shop/data", "gitswarm volume restore shop/data", "gitswarm volume ls"}}, // an empty volume is not set aside
	{prefix: "gitswarm volume open shop/uploads", overrides: map[string]string{"shop/uploads": "shop/data", "cat /uploads/logo.png": "ls /data"}},
	{prefix: "gitswarm volume restore shop/data --file", before: []string{"gitswarm backup download shop/data -o shop.sql"}},
	{prefix: "gitswarm volume restore", before: []string{"gitswarm backup ls shop/data"}},
}

// skippedCommands lists the documented commands that this test does not run.
var skippedCommands = []struct {
	prefix     string
	page       string // empty matches all pages
	blocksOnly bool   // skip only commands in code blocks
	reason     string
}{
	{prefix: "", page: "tutorials/getting-started.md", blocksOnly: true, reason: "covered by TestWorkflowGettingStarted"},
	{prefix: "", page: "guides/installation.md", blocksOnly: true, reason: "covered by TestInstallationCommandsWork"},
	{prefix: "", page: "guides/disaster-recovery.md", blocksOnly: true, reason: "covered by TestDisasterRecoveryCommandsWork"},
	{prefix: "make ", reason: "build, test or benchmark; may take hours"},
	{prefix: "go ", reason: "build, test or benchmark; may take hours"},
	{prefix: "install ", reason: "would install on the test machine; the lab provides the binaries"},
	{prefix: "apt-get ", reason: "would install on the test machine"},
	{prefix: "apt ", reason: "covered by make test-packages"},
	{prefix: "dnf ", reason: "covered by make test-packages"},
	{prefix: "zypper ", reason: "same as dnf"},
	{prefix: "tar -C /usr/local", reason: "covered by make test-packages"},
	{prefix: "gitswarm node add", reason: "covered by make test-packages"},
	{prefix: "gitswarm node reboot", reason: "needs an SSH server; covered by make test-packages"},
	{prefix: "gitswarm node replace", reason: "needs an SSH server; covered by make test-packages"},
	{prefix: "gitswarm cluster upgrade --package", reason: "needs an SSH server; covered by make test-packages"},
	{prefix: "gitswarm context add prod ssh:", reason: "needs an SSH server; covered by TestWorkflowFromALaptop"},
	{prefix: "timedatectl ", reason: "would set the clock of the test machine"},
	{prefix: "journalctl ", reason: "lab hosts have no systemd"},
	{prefix: "systemctl edit", reason: "lab hosts have no systemd"},
	{prefix: "docker ", reason: "Docker command"},
	{prefix: "gitswarm backup target ", reason: "needs an S3 server; covered by make test-data"},
	{prefix: "gitswarm cluster restore --follow", reason: "needs a site recovery in progress"},
	{prefix: "gitswarm volume backup --cancel", reason: "needs a running backup; covered by backup_cancel_test.go"},
	{prefix: "gitswarm volume backup shop/data --cancel", reason: "needs a running backup; covered by backup_cancel_test.go"},
	{prefix: "gitswarm volume restore staging/", reason: "needs a second stack with the same service"},
	{prefix: "gitswarm volume restore staging --from", reason: "needs a second stack with the same service; covered by make test-data"},
	{prefix: "gitswarm volume open shop/data", reason: "needs a terminal or a real database; covered by make test-data"},
	{prefix: "gitswarm volume abandon PATH", reason: "needs a host directory that was lost"},
	{prefix: "gitswarm rollback database", reason: "needs a move between two stacks; covered by test/operations"},
	{prefix: "gitswarm stop database", reason: "same as rollback database"},
	{prefix: "gitswarm retry database", reason: "same as rollback database"},
	{prefix: "git commit --amend", reason: "needs an editor"},
	{prefix: "gitswarm kv session rm", reason: "needs an application's session; covered by kv.txtar"},
	{prefix: "gitswarm volume restore shop/data standby", reason: "needs a standby copy; covered by test/operations"},
	{prefix: "gitswarm volume failover", reason: "needs a standby copy; covered by standby_test.go"},
	{prefix: "gitswarm volume sync", reason: "needs a standby copy; covered by standby_test.go"},
	{prefix: "gitswarm volume adopt", reason: "needs a volume that was lost; covered by volume_identity_test.go"},
	{prefix: "gitswarm promote", reason: "needs two environments; covered by environments_test.go"},
	{prefix: "gitswarm release", reason: "needs a pipeline's image; covered by release_command_test.go"},
	{prefix: "gitswarm image push", reason: "needs an image archive; covered by image_push_test.go"},
	{prefix: "gitswarm secret encrypt", reason: "rewrites files; covered by secret_files_test.go"},
	{prefix: "gitswarm secret edit", reason: "needs an editor; covered by secret_files_test.go"},
	{prefix: "openssl rand -hex 24 | gitswarm secret edit", reason: "covered by secret_files_test.go"},
	{prefix: "gitswarm image rm", reason: "needs a pushed image; covered by image_push_test.go"},
	{prefix: "gitswarm router", reason: "started by the daemon"},
	{prefix: "gitswarm proxy", reason: "started by the daemon"},
	{prefix: "gitswarm floating-ip", reason: "started by the daemon; covered by TestFloatingIPHasOneHolderThroughItsLifecycle"},
	{prefix: "gitswarm init --repo git@", reason: "needs an SSH server; covered by the gitsync tests"},
	{prefix: "gitswarm source add --repo git@", reason: "needs an SSH server; covered by the gitsync tests"},
	{prefix: "gitswarm cluster set --oidc-", reason: "needs an OpenID provider; covered by make test-page"},
	{prefix: "gitswarm user trust email", reason: "needs an OpenID provider; covered by make test-page"},
	{prefix: "gitswarm user trust domain", reason: "needs an OpenID provider; covered by make test-page"},
	{prefix: "gitswarm user trust group", reason: "needs an OpenID provider; covered by make test-page"},
	{prefix: "gitswarm user rm email:", reason: "needs an OpenID provider; covered by make test-page"},
	{prefix: "gitswarm cluster set --acme-email", reason: "contacts Let's Encrypt; the manager/certificates tests use a local CA"},
}
