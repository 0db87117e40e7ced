package claimref

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// grantsAnnotation of a claim has a [Grant] for each of its [Borrowers], as JSON. A borrower without one has its loan from
// an earlier version, and may use all of the claim.
const grantsAnnotation = "rookery.io/lent-parts"

// Grant is what one namespace may do with a claim.
type Grant struct {
	UID types.UID `json:"uid"` // of the namespace
	// Paths are the subPaths that it may mount, "" for the whole claim. true: also for writing.
	Paths map[string]bool `json:"paths"`
}

func grantsOf(claim metav1.Object) (all map[string]Grant, _ error) {
	if text := claim.GetAnnotations()[grantsAnnotation]; text != "" {
		if err := json.Unmarshal([]byte(text), &all); err != nil {
			return nil, fmt.Errorf("read the annotation %s of claim %s/%s: %w; remove it, and run `up` for its borrowers",
				grantsAnnotation, claim.GetNamespace(), claim.GetName(), err)
		}
	}
	if all == nil {
		all = map[string]Grant{}
	}
	return all, nil
}

// Lend adds a grant to what a namespace has of a claim, since its running pods and an undo need the rest. nil ends the loan.
func Lend(claim *v1.PersistentVolumeClaim, to string, grant *Grant) error {
	all, err := grantsOf(claim)
	if err != nil {
		return err
	}
	names, had := Borrowers(claim), all[to]
	if grant == nil {
		delete(all, to)
		names = slices.DeleteFunc(names, func(name string) bool { return name == to })
	} else {
		if !slices.Contains(names, to) {
			names, had = append(names, to), Grant{}
		}
		if had.UID != grant.UID || had.Paths == nil {
			had = Grant{grant.UID, map[string]bool{}}
		}
		for path, writable := range grant.Paths {
			had.Paths[path] = had.Paths[path] || writable
		}
		all[to] = had
	}
	text, _ := json.Marshal(all) // strings and booleans
	for key, value := range map[string]string{LentAnnotation: strings.Join(names, ","), grantsAnnotation: string(text)} {
		if delete(claim.Annotations, key); len(names) > 0 {
			metav1.SetMetaDataAnnotation(&claim.ObjectMeta, key, value)
		}
	}
	return nil
}

// CheckLent is an error unless a namespace may borrow a claim for these mounts. The claim is nil if there is none with that
// key, which the error does not tell.
func CheckLent(key string, claim *v1.PersistentVolumeClaim, to *v1.Namespace, mounts ...v1.VolumeMount) error {
	const cure = "run `rookery compose up -d` as root on the peer that has the project's folders"
	notLent := fmt.Errorf("no claim %s is lent to namespace %s: %s", key, to.Name, cure)
	if claim == nil || !slices.Contains(Borrowers(claim), to.Name) {
		return notLent
	}
	all, err := grantsOf(claim)
	grant, limited := all[to.Name]
	if !limited {
		return err
	} else if grant.UID != to.UID {
		return notLent
	}
	for _, m := range mounts {
		if writable, lent := grant.Paths[m.SubPath]; !lent || m.SubPathExpr != "" {
			return fmt.Errorf("the part of claim %s at %s is not lent to namespace %s: %s", key, m.MountPath, to.Name, cure)
		} else if !writable && !m.ReadOnly {
			return fmt.Errorf("the part of claim %s at %s is lent read-only: mount it so, or %s", key, m.MountPath, cure)
		}
	}
	return nil
}
