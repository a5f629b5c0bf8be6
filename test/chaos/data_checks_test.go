package main

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
)

func second(n int) time.Time { return time.Unix(int64(1000+n), 0) }

func TestLossMustBeWithinAStatedBound(t *testing.T) {
	var transfers []transfer
	for id := range 20 {
		transfers = append(transfers, transfer{id: id, sent: second(id), acked: second(id)})
	}
	failover := loss{from: second(5), until: second(15), span: 4 * time.Second}
	for name, test := range map[string]struct {
		missing []int
		losses  []loss
		ok      bool
	}{
		"nothing is missing":              {nil, nil, true},
		"newer than the backup":           {[]int{18, 19}, nil, true},
		"no failover":                     {[]int{7}, nil, false},
		"within the bound":                {[]int{5, 6, 9}, []loss{failover}, true},
		"the standby copy should have it": {[]int{4, 5}, []loss{failover}, false},
		"more than stated":                {[]int{5, 10}, []loss{failover}, false},
		"written after the failover":      {[]int{16}, []loss{failover}, false},
	} {
		seen := content{upTo: second(18), ids: map[int]bool{}}
		for _, t := range transfers {
			seen.ids[t.id] = !slices.Contains(test.missing, t.id)
		}
		if _, err := judgeLoss(transfers, seen, test.losses); (err == nil) != test.ok {
			t.Errorf("%s: got %v, want ok = %t", name, err, test.ok)
		}
	}
}

func TestOldDatabaseMustNotAcceptWritesAfterItsSuccessor(t *testing.T) {
	old, successor := second(0), second(10)
	history := []transfer{
		{sent: second(1), acked: second(1), instance: old},
		{sent: second(12), acked: second(12), instance: successor},
		{sent: second(2), acked: second(13), instance: old}, // only the acknowledgement was late
	}
	if text := overlappingWriters(history); text != "" {
		t.Error(text)
	}
	if overlappingWriters(append(history, transfer{sent: second(14), acked: second(14), instance: old})) == "" {
		t.Error("a write to the old database was not detected")
	}
}

func TestBooksInADumpMustBalance(t *testing.T) {
	check := func(transfers string) error {
		dump := "--\nCOPY public.account (id, balance) FROM stdin;\n1\t990\n2\t1010\n"
		for id := 3; id <= accounts; id++ {
			dump += fmt.Sprintf("%d\t1000\n", id)
		}
		dump += "\\.\n\nCOPY public.transfer (id, source, target, amount) FROM stdin;\n" + transfers
		_, err := books{copiedRows(dump, "account"), copiedRows(dump, "transfer")}.check()
		return err
	}
	if err := check("7\t1\t2\t10\n\\.\n"); err != nil {
		t.Error(err)
	}
	for _, transfers := range []string{"\\.\n", "7\t1\t2\t10\n", "7\t1\t2\t5\n7\t1\t2\t5\n\\.\n"} {
		if check(transfers) == nil {
			t.Errorf("%q was accepted", transfers)
		}
	}
}

func TestARecoveryMustGiveExactlyTheTransfersOfItsLineage(t *testing.T) {
	// The second server inherited transfer 1, but a failover lost transfer 2.
	first, successor := second(0), second(5)
	transfers := []transfer{
		{id: 1, sent: second(1), acked: second(2), instance: first},
		{id: 2, sent: second(3), acked: second(4), instance: first},
		{id: 3, sent: second(7), acked: second(8), instance: successor},
		{id: 4, sent: second(9), acked: second(11), instance: successor},
		{id: 5, sent: second(12), acked: second(13), instance: successor},
	}
	inherited := map[time.Time]map[int]bool{successor: {1: true}}
	for name, test := range map[string]struct {
		ids []int
		ok  bool
	}{
		"exact":                       {[]int{1, 3}, true},
		"with the transfer in flight": {[]int{1, 3, 4}, true},
		"without an inherited one":    {[]int{3}, false},
		"with one of another lineage": {[]int{1, 2, 3}, false},
		"too early":                   {[]int{1}, false},
		"too late":                    {[]int{1, 3, 4, 5}, false},
	} {
		r := recovered{point{window{ID: "window", From: second(6)}, second(10)}, map[int]bool{}}
		for _, id := range test.ids {
			r.ids[id] = true
		}
		if judged, err := judgePoint(transfers, inherited, r); !judged || (err == nil) != test.ok {
			t.Errorf("%s: got %t and %v, want ok = %t", name, judged, err, test.ok)
		}
	}
}

func TestOnlyANewerBackupReplacesTheLastGoodOne(t *testing.T) {
	good := []backupRecord{{ID: "1"}, {ID: "2"}, {ID: "3"}}
	good[1].Offsite.Uploaded = second(0)
	for name, test := range map[string]struct {
		onNodes, inBucket []string
		ok                bool
	}{
		"older ones expired":      {[]string{"3"}, []string{"2"}, true},
		"replaced":                {nil, []string{"4"}, true},
		"only older ones remain":  {[]string{"1"}, []string{"2"}, false},
		"the last upload is gone": {[]string{"3"}, []string{"1"}, false},
	} {
		if text := deletedBackup(good, test.onNodes, test.inBucket); (text == "") != test.ok {
			t.Errorf("%s: got %q, want ok = %t", name, text, test.ok)
		}
	}
}

func TestDataSchedulesAreDeterministicAndCoverEveryKind(t *testing.T) {
	seen := map[kind]bool{}
	for seed := range uint64(100) {
		s := newDataSchedule(seed, 3, 30*time.Second, nil)
		if !reflect.DeepEqual(s, newDataSchedule(seed, 3, 30*time.Second, nil)) {
			t.Fatalf("seed %d produced different schedules", seed)
		}
		for _, e := range s.events {
			seen[e.kind] = true
		}
	}
	for _, k := range slices.Concat(dataOperations, pointOperations, dataFaults, nodeLosses) {
		if !seen[k] {
			t.Errorf("no seed has %s", k)
		}
	}
}
