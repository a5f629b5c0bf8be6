package dispatcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// describeSpacing is the least time between two descriptions of a node. Each goes
// into the log; an agent looks every 10 s whether there is something new.
const describeSpacing = time.Second

// resendSpacing is the least time between two whole assignments that an agent asks
// for. One whose build drops something that it does not know finds another hash
// each time, and asks again at once.
const resendSpacing = time.Second

// receive handles the agent's messages until the stream ends.
func (d *Dispatcher) receive(ctx context.Context, s *session, stream agentStream) error {
	var described time.Time
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return errors.New("the agent closed the session")
		}
		if err != nil {
			return err
		}
		if m.Hello != nil {
			return errors.New("the agent sent a second hello")
		}
		if len(m.Reports) > wire.MaxReports {
			return fmt.Errorf("the agent sent %d reports at once, more than %d", len(m.Reports), wire.MaxReports)
		}
		if len(m.Wanted) > wire.MaxReports {
			return fmt.Errorf("the agent requested %d previews at once, more than %d", len(m.Wanted), wire.MaxReports)
		}
		if err := d.admission.checkClaims(ctx, s); err != nil {
			return err
		}
		if !d.handle(s, *m) {
			return errReplaced
		}
		if err := d.checkLeaderLevel(s); err != nil {
			return err
		}
		if m.Describe != nil {
			if err := checkDescription(*m.Describe); err != nil {
				return err
			}
			if time.Since(described) < describeSpacing && !m.Describe.Restarting {
				return fmt.Errorf("the agent sent two node descriptions within %s", describeSpacing)
			}
			described = time.Now()
			node := swarm.Node{ID: s.node, Description: *m.Describe}
			if err := d.admission.putNode(ctx, node); err != nil {
				return err
			}
			if m.Describe.Restarting { // ending the session acknowledges to the agent that this is recorded
				return errors.New("the node's daemon is stopping")
			}
		}
	}
}

// handle handles one message. It returns false if the session is not the node's
// any more.
func (d *Dispatcher) handle(s *session, m wire.FromAgent) bool {
	var view *store.View
	if len(m.Reports) > 0 || len(m.Removed) > 0 { // most messages are signs of life alone
		view = d.config.Store.View()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sessions[s.node] != s {
		return false
	}
	d.noteHeard(s)
	if m.Applied > s.applied && m.Applied <= s.held.Index {
		s.applied = m.Applied
		d.noteProgress()
	}
	if m.Resend {
		d.resend(s)
	}
	if len(m.Wanted) > 0 {
		d.wanted.add(m.Wanted)
	}

	for _, r := range m.Reports {
		if task, known := view.Task(r.Task); known && task.Node == s.node && isNews(task.Status, r.Status) {
			d.reports.report(r.Task, reportedStatus(task, r.Status))
		}
	}
	if m.Papers != nil {
		s.certificate, s.renewing = m.Papers, false
		if node, known := d.view.Node(s.node); known {
			s.checkCertificate(node, d.settings.issuer)
		}
	}
	if len(m.Removed) > 0 {
		d.takeRemoved(view, s.node, m.Removed)
	}
	return true
}

// resend gives the agent its whole assignment: at once, or as soon as it may ask
// again. The caller holds mu.
func (d *Dispatcher) resend(s *session) {
	wait := time.Until(s.resent.Add(resendSpacing))
	switch {
	case wait <= 0:
		s.full, s.resent = true, time.Now()
		s.notify()
	case !s.resendWaits:
		s.resendWaits = true
		time.AfterFunc(wait, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			s.resendWaits = false
			d.resend(s)
		})
	}
}

// takeRemoved notes which of the volumes that a node was to remove are gone.
func (d *Dispatcher) takeRemoved(view *store.View, node swarm.NodeID, removed []swarm.VolumeID) {
	named := make(map[swarm.VolumeID]bool, len(removed))
	for _, id := range removed {
		named[id] = true
	}
	for _, volume := range view.DroppedVolumes() {
		if volume.Node == node && named[volume.ID] {
			d.reports.remove(volume)
		}
	}
}

// Limits in bytes of what one node may write into the log: the message of a status or a
// repair, and the encoded description of a node.
const (
	maxMessage     = 4 << 10
	maxDescription = 256 << 10
)

// checkDescription refuses a description that is too large for the log.
func checkDescription(d swarm.NodeDescription) error {
	data, err := codec.Encode(d)
	if err == nil && len(data) > maxDescription {
		err = fmt.Errorf("node description is too large: %d bytes, limit is %d", len(data), maxDescription)
	}
	if err == nil && len(d.Repair.Text) > maxMessage {
		err = fmt.Errorf("node repair report is too large: %d bytes, limit is %d", len(d.Repair.Text), maxMessage)
	}
	if r := d.FloatingIP; err == nil && r != nil && len(r.Key)+len(r.Problem) > maxMessage {
		err = fmt.Errorf("floating IP report is too large: limit is %d bytes", maxMessage)
	}
	if err == nil && len(d.Unserved.Reason) > maxMessage {
		err = fmt.Errorf("node network error is too large: %d bytes, limit is %d", len(d.Unserved.Reason), maxMessage)
	}
	return err
}

// sanitized leaves out what is not the agent's to say: times, what drained, and
// who is to blame if that is nobody we know.
func sanitized(s swarm.TaskStatus) swarm.TaskStatus {
	if s.Cause != swarm.CauseContent && s.Cause != swarm.CauseEnvironment {
		s.Cause = ""
	}
	s.Hidden.Volume = swarm.VolumeID(strings.ToValidUTF8(shorten.Prefix(string(s.Hidden.Volume), maxMessage), "?"))
	s.Hidden.Name = strings.ToValidUTF8(shorten.Prefix(s.Hidden.Name, maxMessage), "?")
	s.Stray.Path = strings.ToValidUTF8(shorten.Prefix(s.Stray.Path, maxMessage), "?")
	s.DataChange.Target = strings.ToValidUTF8(shorten.Prefix(s.DataChange.Target, maxMessage), "?")
	return swarm.TaskStatus{
		State: s.State, Exit: s.Exit, Message: strings.ToValidUTF8(shorten.Prefix(s.Message, maxMessage), "?"),
		Cause: s.Cause, Pulled: s.Pulled, OOM: s.OOM, OOMKills: s.OOMKills, Reloads: s.Reloads, Unready: s.Unready,
		Output: strings.ToValidUTF8(s.Output[:min(len(s.Output), swarm.MaxPreStartOutput)], "?"),

		MissingDirectory: strings.ToValidUTF8(shorten.Prefix(s.MissingDirectory, maxMessage), "?"), EmptyMounts: s.EmptyMounts,
		StartedEmpty: s.StartedEmpty, DataChange: s.DataChange,

		Incomplete: strings.ToValidUTF8(shorten.Prefix(s.Incomplete, maxMessage), "?"), Stray: s.Stray, Writes: s.Writes, Hidden: s.Hidden,

		Closed: swarm.ClosedPorts{Unused: swarm.NewPortSet(s.Closed.Unused.Ports()), Loopback: swarm.NewPortSet(s.Closed.Loopback.Ports())},
	}
}

// isNews reports whether a report says more than is known. That a task is lost
// is no agent's to say.
func isNews(known, report swarm.TaskStatus) bool {
	if known.Writes.With(report.Writes) != known.Writes && report.State <= swarm.TaskRejected {
		return true
	}
	if !known.State.Live() || report.State < known.State || report.State > swarm.TaskRejected {
		return false
	}
	if report.MissingDirectory != known.MissingDirectory || report.EmptyMounts != known.EmptyMounts || report.DataChange != known.DataChange {
		return true
	}
	if sanitized(report).Closed != known.Closed {
		return true
	}
	return report.State > known.State || report.Message != known.Message || report.Unready != known.Unready ||
		report.Pulled != known.Pulled || report.Cause != known.Cause || report.Reloads > known.Reloads ||
		report.OOMKills > known.OOMKills || report.Incomplete != known.Incomplete || report.Stray != known.Stray || report.Hidden != known.Hidden
}

// reportedStatus returns what is stored of an agent's report about a task.
func reportedStatus(task swarm.Task, report swarm.TaskStatus) swarm.TaskStatus {
	status := sanitized(report)
	if status.OOMKills > task.Status.OOMKills {
		status.LastOOMKill = time.Now().UTC()
	}
	return status
}
