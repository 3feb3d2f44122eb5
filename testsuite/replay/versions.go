package replay

// VersionAnswer is the result of one version check during a replay.
type VersionAnswer struct {
	// File and Line locate the call of workflow.GetVersion or Patch.Applies, from the project's root.
	File string
	Line int

	Version  int
	IsNewest bool
}
