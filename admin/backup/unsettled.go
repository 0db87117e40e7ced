package backup

import (
	"cmp"
	"fmt"
)

// NoteUnsettled is called when the files of b.Volumes[read] have been read. It marks that volume if it is unsettled now,
// and those that are still to be read: their files will no longer fit the state, which was saved first.
func (b *Backup) NoteUnsettled(read int) {
	if b.Current == nil {
		return
	}
	current, err := b.Current()
	during := map[string]string{}
	for _, v := range current {
		during[v.Name] = v.Unsettled
	}
	if err != nil {
		during[b.Volumes[read].Name] = fmt.Sprintf("a failed check for updates (%v)", err)
	}
	for i := read; i < len(b.Volumes); i++ {
		v := &b.Volumes[i]
		v.Unsettled = cmp.Or(v.Unsettled, during[v.Name])
	}
}

// Doubt says, for a person, why the saved files may be of no use although they are whole; "": there is no such reason.
func (v Volume) Doubt() string {
	if v.Unsettled == "" || v.Lacks != "" {
		return ""
	}
	return fmt.Sprintf("claim %s was saved during %s, so its files may be half migrated, or not fit the saved workloads",
		v.Shown(), v.Unsettled)
}

// Doubts are those of all volumes that have one.
func (i Info) Doubts() (all []string) {
	for _, v := range i.Volumes {
		if doubt := v.Doubt(); doubt != "" {
			all = append(all, doubt)
		}
	}
	return all
}
