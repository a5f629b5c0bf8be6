package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const uploadsSite = `services:
  web: {image: REGISTRY/web:1, volumes: ["./uploads:/uploads", "./conf:/conf"], deploy: {replicas: 2, update_config: {monitor: 0s}}}
`

// siteWithUploads runs a stack on n1 and w1, whose nodes have found nothing written.
func siteWithUploads(t *testing.T, file string) *site {
	s := newSite(t)
	s.image("1")
	s.join("w1")
	for _, node := range []swarm.NodeID{"n1", "w1"} {
		s.set(node, "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	}
	s.push(map[string]string{"shop/compose.yaml": file, "shop/uploads/logo.png": "logo", "shop/conf/app.ini": "debug"})
	s.healthy("shop")
	s.reportUpload("")
	return s
}

// reportUpload reports that the running tasks on a node have written to ./uploads, and the others to nothing.
func (s *site) reportUpload(node swarm.NodeID) {
	s.Helper()
	var reports []store.TaskReport
	for _, task := range s.config.Store.View().Tasks("shop") {
		task.Status.Writes.Examined = true
		if at := slices.IndexFunc(task.Implicit, func(m swarm.Mount) bool { return m.Source == "shop/uploads" }); at >= 0 && task.Node == node {
			task.Status.Writes.Written = 1 << at
		}
		reports = append(reports, store.TaskReport{Task: task.ID, Status: task.Status})
	}
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: reports}})
}

func TestUnwrittenPathFromGitPinsNothing(t *testing.T) {
	s := siteWithUploads(t, uploadsSite)
	s.set("w1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	s.untilReplicasOn("n1", 2)
	s.push(map[string]string{"shop/compose.yaml": strings.Replace(uploadsSite, `"./uploads:/uploads", `, "", 1)})
	s.synced()
	if record, volumes := s.record("shop"), s.config.Store.View().Volumes(); record.Problem != nil || len(volumes) > 0 {
		t.Errorf("the problem is %+v and the volumes are %+v, want none", record.Problem, volumes)
	}
}

func TestWrittenPathFromGitGathersItsReplicasAndIsProtected(t *testing.T) {
	s := siteWithUploads(t, uploadsSite)
	s.reportUpload("w1")
	s.untilReplicasOn("w1", 2)
	if got := s.mounts("shop"); !slices.Equal(got, []string{"uploads"}) {
		t.Errorf("web mounts %q, want only the written path", got)
	}
	s.push(map[string]string{"shop/compose.yaml": strings.Replace(uploadsSite, ":/uploads", ":/uploads:ro", 1)})
	s.asks("shop", "shop/uploads")
	s.set("w1", "", func(n *swarm.Node) { n.State = swarm.NodeDown })
	s.untilWaits("web.1", "shop/uploads")
}

func TestFirstWriteDoesNotStopAServiceThatCannotJoin(t *testing.T) {
	file := func(release string) string {
		return `services:
  web: {image: REGISTRY/web:1, volumes: ["./uploads:/uploads"], deploy: {placement: {constraints: [node.id==w1]}, update_config: {monitor: 0s}}}
  other: {image: REGISTRY/web:1, user: "` + release + `", volumes: ["./uploads:/www:ro"], deploy: {placement: {constraints: [node.id==n1]}, update_config: {monitor: 0s}}}`
	}
	s := siteWithUploads(t, file("1"))
	s.reportUpload("w1")
	before := s.record("shop").Healthy.Content
	s.push(map[string]string{"shop/compose.yaml": file("2")})
	s.until("the next release is healthy", func(*store.View) bool { return s.record("shop").Healthy.Content != before })
}
