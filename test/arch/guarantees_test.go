package arch

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// plainTest checks every guarantee with Compose files that have no x-gitswarm, deploy or healthcheck key.
const plainTest = "TestGuaranteesHoldForPlainComposeFiles"

// guaranteeTests names the other end-to-end tests of each guarantee in the README.
var guaranteeTests = map[string][]string{
	"Pre-flight checks":                           {"AMissingSecretAndATakenPortAreWaitedFor"},
	"One replica at a time":                       {"PlainComposeFileLosesNoRequestInGoodOrBadReleases", "AnImageThatDiesAfterTwoSecondsCostsOneReplicaOfTen", "StartFirstNeverHasFewerHealthyThanReplicas", "TwoContainersNeverWriteOneVolume"},
	"Whole-stack rollback":                        {"AStackGoesBackAsAWhole", "SecretRotationReplacesTasksAndRollsBack"},
	"Success means healthy":                       {"BadContentIsRolledBackAndQuarantined", "RacingReleasesExitWithTheResultOfTheirRollout"},
	"No needless restarts":                        {"WhatDoesNotChangeTheContainerRestartsNothing"},
	"Data is kept, however it is mounted":         {"AnonymousVolumeSurvivesARebootAndMovesWithItsReplica", "FilesOutsideVolumesAreNotLostSilently"},
	"No accidental deletion":                      {"ATroubledRepositoryRemovesNothing", "TheDeletionGuardAsksAndApproveLetsGo"},
	"Containers outlive the daemon":               {"WriterWithFailoverStopsWithoutItsDaemonAndReturnsWithIt"},
	"No Compose key is silently ignored":          {"ComposeKeysApplyToContainer", "HostileTreesAreRefusedByFileAndLineAndTheDaemonStaysUp"},
	"Traffic goes to healthy replicas":            {"NoRequestFailsWhileAServiceRollsOverManyNodes", "AContainerHearsWhoItsClientIs"},
	"Secrets reach only the nodes that need them": {"SecretReachesOnlyNodeThatUsesIt", "PasswordIsInNoPacketBetweenNodes", "AnEncryptedNetworkGoesOnWhileKeysAreRenewedAndADaemonRestarts"},
}

// readmeGuarantees returns the titles of the README's guarantees.
func readmeGuarantees(t *testing.T) (titles []string) {
	_, section, _ := strings.Cut(readFile(t, "../../README.md"), "\n## Guarantees\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range regexp.MustCompile(`(?m)^- \*\*(.+?)\.?\*\*`).FindAllStringSubmatch(section, -1) {
		titles = append(titles, match[1])
	}
	return titles
}

func endToEndTestsInCI(t *testing.T) []string {
	nightly := regexp.MustCompile(`(?m)^NIGHTLY_E2E := (.+)$`).FindStringSubmatch(readFile(t, "../../Makefile"))[1]
	return slices.DeleteFunc(testNames(t, "test/e2e"), regexp.MustCompile(nightly).MatchString)
}

func TestEveryGuaranteeHasAnEndToEndTestInCI(t *testing.T) {
	guarantees, inCI := readmeGuarantees(t), endToEndTestsInCI(t)
	if len(guarantees) != len(guaranteeTests) {
		t.Errorf("the README has %d guarantees, and guaranteeTests has %d", len(guarantees), len(guaranteeTests))
	}
	for _, guarantee := range guarantees {
		tests := guaranteeTests[guarantee]
		if len(tests) == 0 {
			t.Errorf("%q has no entry in guaranteeTests", guarantee)
		}
		for _, test := range tests {
			if !slices.Contains(inCI, "Test"+test) {
				t.Errorf("%q: make ci does not run Test%s", guarantee, test)
			}
		}
	}
}

func TestEveryGuaranteeIsTestedWithAPlainComposeFile(t *testing.T) {
	if !slices.Contains(endToEndTestsInCI(t), plainTest) {
		t.Errorf("make ci does not run %s", plainTest)
	}
	var claimed []string
	row := regexp.MustCompile(`(?m)^\t\{guarantee: "(.+?)"`)
	for _, match := range row.FindAllStringSubmatch(readFile(t, "../e2e/guarantees_test.go"), -1) {
		claimed = append(claimed, match[1])
	}
	if guarantees := readmeGuarantees(t); !slices.Equal(slices.Compact(claimed), guarantees) {
		t.Errorf("guaranteeClaims in test/e2e covers\n%q\nbut the README has\n%q", slices.Compact(claimed), guarantees)
	}
}
