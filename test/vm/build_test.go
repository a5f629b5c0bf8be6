//go:build vm

package vm

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"
)

// dockerfile records its confinement and what it can reach: the registry's host, which the test
// allows, and the SSH server of the node that builds.
const dockerfile = `FROM %s/base:1
RUN cat /proc/self/attr/current > /report; echo built on %s >> /report; \
    nc -w 60 %s %s < /dev/null && echo registry reached >> /report; \
    nc -w 60 %s 22 < /dev/null || echo node blocked >> /report
`

// build builds an image with crun on n1 and with runc on n2, and runs each on the other node.
func (c *cluster) build(ctx context.Context) error {
	if err := c.PushBase(ctx, "base:1"); err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(c.Registry)
	if err != nil {
		return err
	}
	for _, pair := range [][2]*machine{{c.n1, c.n2}, {c.n2, c.n1}} {
		builder, runner := pair[0], pair[1]
		err := c.n1.expect(ctx, fmt.Sprintf(`gitswarm node label %[1]s builder=%[1]s
gitswarm cluster set --build-nodes builder=%[1]s --build-allow %s --build-memory 400m`, builder.name, host))
		if err != nil {
			return err
		}
		wait, err := c.pushDockerfile(runner, fmt.Sprintf(dockerfile, c.Registry, builder.name, host, port, builder.address))
		if err != nil {
			return err
		}
		err = c.n1.expect(ctx, wait+"\ngitswarm exec built/app -- cat /report",
			"gitswarm-default (enforce)", "built on "+builder.name, "registry reached", "node blocked")
		if err != nil {
			return err
		}
	}
	wait, err := c.pushDockerfile(c.n1, "FROM "+c.Registry+"/base:1\nRUN dd if=/dev/zero of=/dev/null bs=600M count=1\n")
	if err != nil {
		return err
	}
	return c.n1.expect(ctx, wait+" || true", "--build-memory")
}

// pushDockerfile returns the command that waits for the pushed commit.
func (c *cluster) pushDockerfile(runner *machine, text string) (wait string, err error) {
	const compose = `services: {app: {build: ., deploy: {placement: {constraints: [node.hostname==NODE]}}}}`
	err = c.repo.Write(map[string]string{
		"built/compose.yaml": strings.Replace(compose, "NODE", runner.name, 1),
		"built/Dockerfile":   fmt.Sprintln(text, "#", time.Now()), // so that a retried step builds again
	})
	if err != nil {
		return "", err
	}
	commit, err := c.repo.Push("change the Dockerfile")
	return fmt.Sprintf(`gitswarm source ls | grep -q stacks || gitswarm source add --yes --repo %s
gitswarm status built --wait --timeout %s --revision %s`, c.repoURL, timeout, commit), err
}
