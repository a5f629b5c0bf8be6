package e2e

import "testing"

// guaranteeClaims divides each guarantee of the README into claims. test/arch checks that none is missing.
var guaranteeClaims = []struct {
	guarantee, claim string
	test             func(*plainStack)
	alone            bool // it disturbs the nodes, so no other claim runs meanwhile
}{
	{guarantee: "Pre-flight checks", claim: "image", test: waitsForImage},
	{guarantee: "Pre-flight checks", claim: "memory", test: waitsForMemory},
	{guarantee: "Pre-flight checks", claim: "port", test: waitsForPort},
	{guarantee: "One replica at a time", claim: "port", test: replacesReplicasInTurn},
	{guarantee: "One replica at a time", claim: "new container port", test: servesWhileContainerPortChanges},
	{guarantee: "One replica at a time", claim: "domain", test: servesDomainDuringUpdate},
	{guarantee: "One replica at a time", claim: "no room", test: updatesWithoutRoomForBoth},
	{guarantee: "One replica at a time", claim: "worker", test: neverRunsWorkerTwice},
	{guarantee: "Whole-stack rollback", claim: "configs and secrets", test: rollsBackWholeStack},
	{guarantee: "Success means healthy", claim: "closed port", test: rollsBackClosedPort},
	{guarantee: "Success means healthy", claim: "server errors", test: rollsBackServerErrors},
	{guarantee: "No needless restarts", claim: "same processes", test: keepsContainers},
	{guarantee: "Data is kept, however it is mounted", claim: "lost node", test: waitsForItsData, alone: true},
	{guarantee: "Data is kept, however it is mounted", claim: "daily backup", test: backsUpUnasked},
	{guarantee: "Data is kept, however it is mounted", claim: "migration", test: backsUpBeforeMigration},
	{guarantee: "Data is kept, however it is mounted", claim: "PostgreSQL", test: protectsPostgreSQL},
	{guarantee: "No accidental deletion", claim: "repository", test: survivesTroubledRepository},
	{guarantee: "No accidental deletion", claim: "large removal", test: asksBeforeLargeRemoval},
	{guarantee: "No accidental deletion", claim: "detached data", test: asksBeforeDetachingData},
	{guarantee: "Containers outlive the daemon", claim: "stop, upgrade and crash", test: outlivesDaemon, alone: true},
	{guarantee: "No Compose key is silently ignored", claim: "three verdicts", test: judgesEveryKey},
	{guarantee: "Traffic goes to healthy replicas", claim: "every node", test: balancesOverListeningReplicas},
	{guarantee: "Secrets reach only the nodes that need them", claim: "secret", test: confinesSecret},
	{guarantee: "Secrets reach only the nodes that need them", claim: "network", test: neverFallsBackToPlaintext, alone: true},
}

// TestGuaranteesHoldForPlainComposeFiles uses no x-gitswarm, deploy or healthcheck key. The claims share a cluster,
// and most run in parallel, because the default periods make them wait.
func TestGuaranteesHoldForPlainComposeFiles(t *testing.T) {
	c := newPlainCluster(t)
	for i, row := range guaranteeClaims {
		t.Run(row.guarantee+"/"+row.claim, func(t *testing.T) {
			if !row.alone {
				t.Parallel()
			}
			row.test(c.newStack(t, i))
		})
	}
}
