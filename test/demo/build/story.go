package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
)

const domain = "shop.example.org"

// The constraint keeps the replicas on the node that builds until the last act, so that the other
// nodes have never run the image when that node fails.
const composeFile = `services:
  web:
    build: .
    healthcheck: {test: [CMD, /app, health], interval: 5s, start_period: 30s, start_interval: 200ms}
    deploy:
      replicas: 2
      placement: {constraints: [node.labels.shop == yes]}
      update_config: {order: start-first, monitor: 0s}
    x-gitswarm: {http: {host: ` + domain + `, port: 8080}}
`

const (
	compileStep = "RUN tr a-z A-Z < /src/page.txt > /page"
	brokenStep  = "RUN cat /src/missing.txt > /page"
)

type story struct {
	*narrator.Stage
	client *http.Client // trusts only the cluster's CA
}

func (s *story) dockerfile(step string) string {
	return "FROM " + s.Cluster.Registry + "/base:1 AS build\nCOPY src /src\n" + step + `

FROM scratch
COPY --from=build /app /app
COPY --from=build /page /page
CMD ["/app"]
`
}

func (s *story) run(ctx context.Context) error {
	if err := s.formCluster(ctx); err != nil {
		return err
	}
	if err := s.deploy(ctx); err != nil {
		return err
	}
	for _, a := range []act{
		{title: "act 3: push a code change", do: s.changeCode, builds: true, replaces: true, page: "VERSION TWO"},
		{title: "act 4: push a README into the build context", do: s.changeReadme, page: "VERSION TWO"},
		{title: "act 5: roll back", do: s.rollBack, replaces: true, page: "VERSION ONE"},
		{title: "act 6: push a broken Dockerfile", do: s.breakDockerfile, builds: true, page: "VERSION ONE"},
	} {
		if err := s.observe(ctx, a); err != nil {
			return fmt.Errorf("%s: %w", a.title, err)
		}
	}
	return s.killBuildNode(ctx)
}

// gitswarm runs commands on n2, which stays up, and shows them.
func (s *story) gitswarm(ctx context.Context, commands ...string) (output string, err error) {
	for _, command := range commands {
		if output, err = s.Typed(ctx)(s.Cluster.Hosts[1], strings.Fields(command)...); err != nil {
			break
		}
	}
	return output, err
}

// push commits files and waits for the result.
func (s *story) push(ctx context.Context, message string, files map[string]string) (string, error) {
	if err := s.Repo.Write(files); err != nil {
		return "", err
	}
	commit, err := s.Repo.Push(message)
	if err != nil {
		return "", err
	}
	return s.gitswarm(ctx, "status --wait --timeout 3m --revision "+commit[:12])
}

func (s *story) formCluster(ctx context.Context) error {
	s.Say("act 1: form a three-node cluster in which n1 builds; the registry has only a base image")
	_, err := s.Repo.Push("start the repository")
	if err := errors.Join(err, s.Cluster.PushBase(ctx, "base:1"), s.Cluster.Form(nodes, lab.Typed(ctx))); err != nil {
		return err
	}
	_, err = s.gitswarm(ctx, "node label n1 shop=yes builder=yes", "cluster set --build-nodes builder",
		"source add --branch main --yes --repo "+s.URL)
	return err
}

func (s *story) deploy(ctx context.Context) error {
	s.Say("act 2: push source code, a multi-stage Dockerfile and a Compose file with `build: .`")
	_, err := s.push(ctx, "add the shop", map[string]string{
		"shop/compose.yaml": composeFile, "shop/Dockerfile": s.dockerfile(compileStep), "shop/src/page.txt": "version one\n",
	})
	if err != nil {
		return err
	}
	if err := s.trustCluster(ctx); err != nil {
		return err
	}
	if err := s.awaitPage(ctx, s.Cluster.Hosts, "VERSION ONE"); err != nil {
		return err
	}
	s.Mark("every node serves the built page at https://%s", domain)
	_, err = s.gitswarm(ctx, "logs --build shop/web", "status shop")
	return err
}

func (s *story) changeCode(ctx context.Context) error {
	_, err := s.push(ctx, "change the page", map[string]string{"shop/src/page.txt": "version two\n"})
	return err
}

func (s *story) changeReadme(ctx context.Context) error {
	_, err := s.push(ctx, "add a README", map[string]string{"shop/README.md": "# Shop\n"})
	return err
}

func (s *story) rollBack(ctx context.Context) error {
	_, err := s.gitswarm(ctx, "rollback shop --wait --timeout 3m", "history shop")
	return err
}

func (s *story) breakDockerfile(ctx context.Context) error {
	output, err := s.push(ctx, "break the build", map[string]string{"shop/Dockerfile": s.dockerfile(brokenStep)})
	if err == nil || !strings.Contains(output, "shop/Dockerfile:3: [build 3/3] "+brokenStep) {
		return errors.Join(err, errors.New("the wait did not fail with the broken step and its line"))
	}
	output, err = s.gitswarm(ctx, "status", "logs --build -f shop/web")
	if err != nil || !strings.Contains(output, "No such file") {
		return errors.Join(err, errors.New("the build log lacks the output of the broken step"))
	}
	return nil
}

func (s *story) killBuildNode(ctx context.Context) (err error) {
	s.Say("act 7: block the registry and power off n1, which built the image and runs all replicas")
	if _, err := s.gitswarm(ctx, "node label n2 shop=yes", "node label n3 shop=yes"); err != nil {
		return err
	}
	heal, err := s.Cluster.BlockRegistry(true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, heal()) }()
	if err := s.Cluster.Hosts[0].Crash(); err != nil {
		return err
	}
	start, survivors := time.Now(), s.Cluster.Hosts[1:]
	for _, h := range survivors {
		err := lab.Poll(ctx, 2*time.Minute, "a replica runs on "+h.Name, func() bool {
			containers, err := h.Containers()
			return err == nil && len(containers) > 0
		})
		if err != nil {
			return err
		}
	}
	if err := s.awaitPage(ctx, survivors, "VERSION ONE"); err != nil {
		return err
	}
	s.Mark("n2 and n3 run a replica each and serve the page, %.1f s after n1 was powered off", time.Since(start).Seconds())
	return nil
}
