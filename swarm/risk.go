package swarm

// Risk is one reason why a change needs approval. Two risks are the same if all fields but Text are equal.
type Risk struct {
	Code    RiskCode  `cbor:"1,keyasint,omitempty"`
	Stack   StackName `cbor:"2,keyasint,omitempty"`
	Service string    `cbor:"3,keyasint,omitempty"`
	Data    string    `cbor:"4,keyasint,omitempty"` // identifies what is at risk, such as a volume
	Text    string    `cbor:"5,keyasint,omitempty"` // for people; no decision depends on it

	Empty VolumeID `cbor:"17,keyasint,omitempty" json:",omitempty"` // the volume that Text says would start empty
}

// Admission is what was approved for a revision that could not be deployed at once.
type Admission struct {
	Revision Revision `cbor:"1,keyasint,omitempty"`
	Risks    []Risk   `cbor:"2,keyasint,omitempty"` // without their texts
}

// RiskCode identifies a kind of risk.
type RiskCode string

// The kinds of risks. They are stored, and plan IDs are derived from them.
const (
	RiskHiddenData       RiskCode = "hidden-data"       // a service loses sight of its volume or host directory
	RiskReplacedFiles    RiskCode = "replaced-files"    // a volume replaces files from the repository
	RiskMergedData       RiskCode = "merged-data"       // a container's files go into a volume that others write
	RiskOtherNode        RiskCode = "other-node"        // a service may start away from its host directory
	RiskDisplacedData    RiskCode = "displaced-data"    // another stack takes the data that a new service may expect
	RiskDroppedTakeover  RiskCode = "dropped-takeover"  // a volume that was given up is no longer taken over
	RiskSecondWriter     RiskCode = "second-writer"     // services of two stacks write the same data
	RiskUndeclaredRename RiskCode = "undeclared-rename" // a new stack starts empty beside the data of a former one
	RiskUndoneMove       RiskCode = "undone-move"       // a rollback drops what another stack has handed over
	RiskRemovedService   RiskCode = "removed-service"
	RiskRemovedStack     RiskCode = "removed-stack"
	RiskAbandonedData    RiskCode = "abandoned-data" // of a removed stack
	RiskDeletedKeys      RiskCode = "deleted-keys"   // of a removed stack
	RiskFirstDeployment  RiskCode = "first-deployment"
	RiskNewLocation      RiskCode = "new-location" // no stack next to a new one has been approved
	RiskUpgrade          RiskCode = "upgrade"      // another version of gitswarm judged the same files
	RiskSameChange       RiskCode = "same-change"  // the stack changes together with one that has a risk

	RiskDatabaseUpgrade RiskCode = "database-upgrade" // a database stops while its data is converted to another major version
	RiskRevivedValue    RiskCode = "revived-value"    // a rollback brings back a credential that has been replaced
	RiskOverrideFile    RiskCode = "override-file"    // a file that nobody listed is merged because of its name
)

// Same reports whether two risks differ at most in their text.
func (r Risk) Same(other Risk) bool {
	r.Text = other.Text
	return r == other
}
