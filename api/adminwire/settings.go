package adminwire

// Settings are those that a site can have for all its peers, and how far each peer is with them.
type Settings struct {
	// Serial counts the changes; 0: there was none.
	Serial   int64          `json:"serial"`
	Settings []Setting      `json:"settings"`
	Peers    []PeerSettings `json:"peers"`
	// Warnings are about the change that this answers.
	Warnings []string `json:"warnings,omitempty"`
}

// Setting is one key of the configuration. The value of a file or a secret is only a description.
type Setting struct {
	Key   string `json:"key"`
	Group string `json:"group"`
	// Type is "file" if a change takes a file's content, and else a type of docs/reference/configuration.md.
	Type    string `json:"type"`
	Usage   string `json:"usage"`
	Default string `json:"default"`
	// Stored: the cluster has Value. Else that is the default.
	Stored bool   `json:"stored"`
	Value  string `json:"value"`
	// Own are the values of single peers, which win there.
	Own []OwnSetting `json:"own,omitempty"`
	// SetBy is the command that sets it, if a change of the settings can only unset it.
	SetBy string `json:"setBy,omitempty"`
}

// SettingFile is the Type of a [Setting] that names a file.
const SettingFile = "file"

// OwnSetting is a peer's own value.
type OwnSetting struct {
	Peer   string `json:"peer"`
	Source string `json:"source"` // flag, environment or file
	Value  string `json:"value"`
}

// PeerSettings tells how far a peer is.
type PeerSettings struct {
	Name  string        `json:"name"`
	State SettingsState `json:"state"`
	// Unused has the reason for each of the site's settings that it runs without, by their keys.
	Unused map[string]string `json:"unused,omitempty"`
	// Blocked is the mistake in its own configuration, if that is its state.
	Blocked string `json:"blocked,omitempty"`
}

// SettingsState is whether a peer has the site's settings.
type SettingsState string

// The states of a peer.
const (
	SettingsApplied SettingsState = "applied"
	SettingsPending SettingsState = "pending" // it restarts, or waits for its turn
	SettingsBlocked SettingsState = "blocked" // its daemon cannot restart by itself
	SettingsAway    SettingsState = "away"    // it applies them when it is back
	SettingsIgnored SettingsState = "ignored" // it has not reported them since its start
)

// SettingsChange is made whole or not at all.
type SettingsChange struct {
	// Set has values as on the command line; for a file, its content.
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`
}
