package arch

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// guaranteeTests names the end-to-end tests of each guarantee in the README.
var guaranteeTests = map[string][]string{
	"Pre-flight checks":                           {"WhatTheEnvironmentLacksIsWaitedForAndTouchesNothing", "AMissingSecretAndATakenPortAreWaitedFor"},
	"One replica at a time":                       {"PlainComposeFileLosesNoRequestInGoodOrBadReleases", "AnImageThatDiesAfterTwoSecondsCostsOneReplicaOfTen", "StartFirstNeverHasFewerHealthyThanReplicas", "TwoContainersNeverWriteOneVolume"},
	"Whole-stack rollback":                        {"AStackGoesBackAsAWhole", "SecretRotationReplacesTasksAndRollsBack"},
	"Success means healthy":                       {"BadContentIsRolledBackAndQuarantined", "RacingReleasesExitWithTheResultOfTheirRollout", "BrokenSiteWithoutVisitorsIsRolledBack"},
	"No needless restarts":                        {"WhatDoesNotChangeTheContainerRestartsNothing"},
	"Data is kept, however it is mounted":         {"AnonymousVolumeSurvivesARebootAndMovesWithItsReplica", "FilesOutsideVolumesAreNotLostSilently"},
	"No accidental deletion":                      {"ATroubledRepositoryRemovesNothing", "TheDeletionGuardAsksAndApproveLetsGo", "EveryMountKeepsItsRowsThroughEveryEvent"},
	"Containers outlive the daemon":               {"ContainersLiveThroughTheDaemonsDeathAndAreAdopted", "WriterWithFailoverStopsWithoutItsDaemonAndReturnsWithIt"},
	"No Compose key is silently ignored":          {"ComposeKeysApplyToContainer", "HostileTreesAreRefusedByFileAndLineAndTheDaemonStaysUp"},
	"Traffic goes to healthy replicas":            {"NoRequestFailsWhileAServiceRollsOverManyNodes", "AContainerHearsWhoItsClientIs"},
	"Secrets reach only the nodes that need them": {"SecretReachesOnlyNodeThatUsesIt", "AnEncryptedNetworkGoesOnWhileKeysAreRenewedAndADaemonRestarts"},
}

func TestEveryGuaranteeHasAnEndToEndTestInCI(t *testing.T) {
	_, section, _ := strings.Cut(readFile(t, "../../README.md"), "\n## Guarantees\n")
	section, _, _ = strings.Cut(section, "\n## ")
	guarantees := regexp.MustCompile(`(?m)^- \*\*(.+?)\.?\*\*`).FindAllStringSubmatch(section, -1)
	if len(guarantees) != len(guaranteeTests) {
		t.Errorf("the README has %d guarantees, and guaranteeTests has %d", len(guarantees), len(guaranteeTests))
	}
	nightly := regexp.MustCompile(`(?m)^NIGHTLY_E2E := (.+)$`).FindStringSubmatch(readFile(t, "../../Makefile"))[1]
	inCI := slices.DeleteFunc(testNames(t, "test/e2e"), regexp.MustCompile(nightly).MatchString)
	for _, guarantee := range guarantees {
		tests := guaranteeTests[guarantee[1]]
		if len(tests) == 0 {
			t.Errorf("%q has no entry in guaranteeTests", guarantee[1])
		}
		for _, test := range tests {
			if !slices.Contains(inCI, "Test"+test) {
				t.Errorf("%q: make ci does not run Test%s", guarantee[1], test)
			}
		}
	}
}
