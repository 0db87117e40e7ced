package adminwire

import "time"

// BackupSchedule is how the site is backed up. It has no secret.
type BackupSchedule struct {
	To string `json:"to,omitempty"` // "": nowhere
	// Site: it was set for the whole site. Otherwise it is from the configuration of the peer that answers.
	Site    bool          `json:"site"`
	Off     bool          `json:"off,omitempty"`
	Every   time.Duration `json:"every"`
	Keep    int           `json:"keep"`
	Volumes bool          `json:"volumes"`          // their files are saved
	Restic  string        `json:"restic,omitempty"` // the repository that gets them
	Key     string        `json:"key,omitempty"`    // its kind, in words; "": there is none yet

	Last time.Time `json:"last,omitzero"` // of the newest scheduled backup
	// Pending: a backup was requested, and is not made yet. Flaw is why the last has failed, or what it lacks.
	Pending bool   `json:"pending,omitempty"`
	Flaw    string `json:"flaw,omitempty"`
	// Warnings are about the change that this answers.
	Warnings []string `json:"warnings,omitempty"`
}

// BackupChange sets the site's schedule. What is zero stays as it is. The first change with To needs a Key.
type BackupChange struct {
	To      string         `json:"to,omitempty"` // /DIRECTORY, PEER:/DIRECTORY or s3://BUCKET/PREFIX
	Every   *time.Duration `json:"every,omitempty"`
	Keep    *int           `json:"keep,omitempty"`
	Volumes *bool          `json:"volumes,omitempty"`
	Key     []byte         `json:"key,omitempty"` // as in a key file
	// AccessKey and SecretKey are for buckets, restic's too.
	AccessKey string `json:"accessKey,omitempty"`
	SecretKey string `json:"secretKey,omitempty"`

	Restic *string `json:"restic,omitempty"` // "": none any more
	// ResticPassword is by default the passphrase that the schedule has when it gets the repository.
	ResticPassword   []byte `json:"resticPassword,omitempty"`
	ResticAppendOnly *bool  `json:"resticAppendOnly,omitempty"`

	Off *bool `json:"off,omitempty"`
	Now bool  `json:"now,omitempty"` // the next backup is due at once
	// KeyShown ends [BackupKeys.Unshown].
	KeyShown bool `json:"keyShown,omitempty"`
}

// BackupKeys open the site's backups. Each is as in its file.
type BackupKeys struct {
	Key     []byte   `json:"key"`
	Earlier [][]byte `json:"earlier,omitempty"`
	// ResticPassword is nil if it is Key.
	ResticPassword []byte `json:"resticPassword,omitempty"`
	// Unshown means that the leader generated Key, and `backup schedule --show-key` has not printed it yet.
	Unshown bool `json:"unshown,omitempty"`
}
