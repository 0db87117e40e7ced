package main

import (
	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
)

// backupReport is what save, inspect and verify print as JSON or YAML. It has nothing secret.
type backupReport struct {
	Name string `json:"name,omitempty"` // of the file that save has made
	backup.Info
	StateBytes     int64        `json:"stateBytes,omitempty"`
	Encrypted      bool         `json:"encrypted"`
	OpenedWith     string       `json:"openedWith,omitempty"`
	HasSecretsKeys bool         `json:"hasSecretsKeys"`
	Proof          *backupProof `json:"proof,omitempty"` // nil: it was not read as for a restore
}

// backupProof is what reading a backup as for a restore has shown.
type backupProof struct {
	Whole            bool                   `json:"whole"` // it is not damaged, and lacks no volume or image
	Error            string                 `json:"error,omitempty"`
	StateUnchecked   bool                   `json:"stateUnchecked,omitempty"`
	Objects          int                    `json:"objects"`
	SecretsDecrypted int                    `json:"secretsDecrypted"`
	LockedSecrets    []string               `json:"lockedSecrets,omitempty"`
	UnsavedClaims    []string               `json:"unsavedClaims,omitempty"`
	ClaimsOnShares   []string               `json:"claimsOnShares,omitempty"`
	Gaps             []restore.Gap          `json:"gaps,omitempty"`
	Complete         bool                   `json:"complete"` // the whole site would run from it
	Claims           map[string]provedClaim `json:"claims,omitempty"`
}

type provedClaim struct {
	Files int64 `json:"files"`
	Bytes int64 `json:"bytes"`
}

func reportOn(b *backup.Backup) backupReport {
	return backupReport{Info: b.Info, StateBytes: b.StateBytes, Encrypted: b.OpenedWith != "", OpenedWith: b.OpenedWith,
		HasSecretsKeys: len(b.Keys) > 0}
}

// reportOnProof is the report on a backup that has been read as for a restore. flaw is its damage, or what it lacks.
func reportOnProof(c *restore.Contents, flaw error) backupReport {
	r := reportOn(c.Backup)
	r.Proof = &backupProof{Whole: flaw == nil, StateUnchecked: c.StateUnchecked, Objects: c.Objects,
		SecretsDecrypted: c.Secrets, LockedSecrets: c.Locked, UnsavedClaims: c.Unsaved, ClaimsOnShares: c.OnShares,
		Gaps: c.Gaps(), Complete: flaw == nil && c.Complete(), Claims: map[string]provedClaim{}}
	if flaw != nil {
		r.Proof.Error = flaw.Error()
	}
	for _, v := range c.Volumes {
		if files, read := c.Files[v.Name]; read && v.Lacks == "" {
			r.Proof.Claims[v.Claim] = provedClaim(files)
		}
	}
	return r
}
