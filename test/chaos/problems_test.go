package main

import (
	"io"
	"testing"
	"time"
)

func TestOutageNeedsAProblemThatNamesItsCause(t *testing.T) {
	const down = `"stacks": [{"name": "shop", "runtime": "down"}], `
	web := path{"n1", webStack, viaPort}
	for _, test := range []struct {
		status          string
		worked, seconds int
		want            bool
	}{
		{down + `"problems": []`, 1, 11, true},
		{down + `"problems": []`, 1, 10, false},
		{down + `"problems": []`, 0, 11, false},
		{down + `"problems": [{"code": "stack-down", "stack": "shop"}]`, 1, 11, false},
		{down + `"problems": [{"code": "stack-down", "stack": "ledger"}]`, 1, 11, true},
		{down + `"problems": [{"code": "backup-failed", "stack": "shop"}]`, 1, 11, true},
		{down + `"problems": [{"code": "node-down", "subject": "n2"}]`, 1, 11, false},
		{`"problems": [{"code": "node-down", "subject": "n2"}]`, 1, 11, true},
		{`"problems": [{"code": "node-down", "subject": "n1"}]`, 1, 11, false},
	} {
		checker, violated := newCauseChecker(), false
		for i := range test.worked + test.seconds {
			now := round{began: time.Unix(int64(i), 0), status: pageWith(t, test.status), probed: []path{web}}
			if i >= test.worked {
				now.broken = map[path]error{web: io.EOF}
			}
			violated = len(checker.observe(now, time.Time{})) > 0 || violated
		}
		if violated != test.want {
			t.Errorf("%+v: violated = %t", test, violated)
		}
	}
}

func TestOnlyALastingWarningIsAFalseAlarm(t *testing.T) {
	for _, test := range []struct {
		severity string
		seconds  int
		want     bool
	}{{"warning", 11, true}, {"warning", 10, false}, {"info", 11, false}} {
		var checker alarmChecker
		violated := false
		for i := range test.seconds {
			page := pageWith(t, `"problems": [{"id": "a", "severity": "`+test.severity+`"}]`)
			violated = len(checker.observe(round{began: time.Unix(int64(i), 0), status: page})) > 0 || violated
		}
		if violated != test.want {
			t.Errorf("%+v: violated = %t", test, violated)
		}
	}
}
