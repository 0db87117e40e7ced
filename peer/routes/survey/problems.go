package survey

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/replica"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// nearlyFull is the percentage of its size from which on a volume is told of. Its pod cannot see that: df shows the pool.
const nearlyFull = 90

// catchUp is how long a volume may lack a copy before that raises an alert: a new one is made within that, unless it is large.
const catchUp = 2 * time.Minute

// digest stands for a text in the ID of a problem.
func digest(text string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) }

// Problems are what a person has to know about volumes.
func (s Survey) Problems(ctx context.Context) (all []adminwire.Problem) {
	t, err := s.recorded(ctx, s.cached)
	var missing map[string]bool
	if err == nil {
		missing, err = s.missingClaims()
	}
	if err != nil {
		return []adminwire.Problem{{
			ID: "cluster/volumes", What: "the state of the volumes is unknown: " + err.Error(), Do: adminwire.ReadLog("the leader"),
		}}
	}
	if len(t.Records)+len(missing) == 0 && !t.hasPools() {
		return nil
	}
	s.ask(ctx, t, false)
	kept := t.kept()
	t.aliases = s.Aliases(kept...)
	for _, k := range kept {
		if missing[k.Claim] && k.Reason == lifecycle.Deleted {
			all = append(all, adminwire.Problem{
				ID: "kept/" + k.ID + "/" + k.Claim, Early: adminwire.Hidden,
				What: "a pod waits for the deleted claim " + t.aliases.Name(k.Claim) + ", whose data is kept for " + timeLeft(k),
				Do:   "`rookery volumes restore " + k.ID + "` brings it back",
			})
		}
	}
	for _, pv := range t.volumes {
		if claim := volume.ClaimOf(pv, s.Claims); claim != nil && claim.Spec.VolumeName == pv.Name {
			all = append(all, s.ofClaim(claim, kept, time.Now())...)
		}
	}
	slices.SortFunc(all, func(a, b adminwire.Problem) int { return strings.Compare(a.What, b.What) })
	return slices.Concat(t.damage(), t.underPools(t.endangered()), t.unanswered(), t.disks(), t.poolProblems(), t.misplaced(),
		t.diverged(kept), t.orphans(kept), all)
}

// missingClaims are those that unscheduled pods name, and that do not exist.
func (s Survey) missingClaims() (map[string]bool, error) {
	missing := map[string]bool{}
	pods, err := s.Pods.List(labels.Everything())
	for _, pod := range slices.DeleteFunc(pods, func(pod *v1.Pod) bool { return pod.Spec.NodeName != "" }) {
		for _, key := range claimref.All(pod, "") {
			namespace, name := claimref.Split(key, "")
			if _, err := s.Claims.PersistentVolumeClaims(namespace).Get(name); err != nil {
				missing[key] = true
			}
		}
	}
	return missing, err
}

func timeLeft(k inventory.Kept) string {
	return strings.TrimSuffix(max(k.Left.Round(time.Minute), time.Minute).String(), "0s")
}

// ending is for how long a claim may be about to be deleted: its pods take some time to end.
const ending = time.Minute

// ofClaim is what is not as the owner of a claim may think.
func (s Survey) ofClaim(claim *v1.PersistentVolumeClaim, kept []inventory.Kept, now time.Time) (all []adminwire.Problem) {
	name := claim.Namespace + "/" + claim.Name
	edit := fmt.Sprintf("correct the annotation: `rookery -n %s edit pvc %s`", claim.Namespace, claim.Name)
	if err := volume.CheckClaim(claim); err != nil {
		all = append(all, adminwire.Problem{ID: "claim/" + name + "/settings",
			What: alias.Called(claim) + " has an invalid setting, which is ignored: " + strings.ReplaceAll(err.Error(), "\n",
				"; "), Do: edit})
	}
	if err := s.CheckSchedule(claim); err != nil {
		all = append(all, adminwire.Problem{ID: "claim/" + name + "/schedule", What: alias.Called(claim) + " gets no snapshots: " + err.Error(), Do: edit})
	}
	if at := claim.DeletionTimestamp; at != nil && now.Sub(at.Time) > ending {
		all = append(all, adminwire.Problem{
			ID: "claim/" + name + "/deleted", See: adminwire.SeeKept,
			What: alias.Called(claim) + " was deleted, and is removed as soon as no pod uses it",
			Do: "if that was a mistake: stop its pods, find its ID with `rookery volumes kept`, " +
				"and run `rookery volumes restore ID`",
		})
	}
	if metav1.HasAnnotation(claim.ObjectMeta, replica.NumberAnnotation) { // scaling down and up does that
		return all
	}
	for _, k := range kept {
		if k.Claim == name && k.Reason == lifecycle.Deleted && k.Name != claim.Spec.VolumeName {
			first := map[bool]string{true: "delete the claim and its pods, then "}[k.Kind == volume.KindLocal]
			all = append(all, adminwire.Problem{
				ID: "kept/" + k.ID + "/" + name, Object: claimObject(name),
				What: alias.Called(claim) + " was deleted and created again. Its old data is kept for " + timeLeft(k),
				Do: fmt.Sprintf("to go back to it: %s`rookery volumes restore %s`; if it is not needed: "+
					"`rookery volumes discard %[2]s`", first, k.ID),
			})
		}
	}
	return all
}

// endangered are the volumes that wait, lack copies, or are nearly full. Snapshots with the same risk are told of once.
func (t *site) endangered() (all []adminwire.Problem) {
	risks, snapshots, alone := t.risks(), map[adminwire.Problem][]string{}, map[adminwire.Problem]string{}
	for _, r := range t.Records {
		id, what, object := "volume/"+r.Name, "volume "+r.Name, adminwire.ObjectOf("PersistentVolume", r.Name)
		if r.Claim != "" {
			id, what, object = "volume/"+r.Claim, cmp.Or(t.called[r.Claim], "the volume of claim "+r.Claim), claimObject(r.Claim)
		}
		if claims.Staging(r.Claim) { // its operation tells of it
			continue
		} else if t.folders[r.Claim].Moving && t.Peers[r.Primary()].Alive { // its folder does
			continue
		}
		if risk := t.transplanted(r); risk.What != "" {
			all = append(all, adminwire.Problem{ID: id, Object: object, What: what + " " + risk.What, Do: risk.Do, See: adminwire.SeeKept})
		} else if risk, is := risks[r.Name]; is && r.Frozen {
			key := adminwire.Problem{What: risk.What, Do: risk.Do, Failover: risk.Waits}
			for _, holder := range append([]string{r.Primary()}, r.Copies...) {
				if peer, member := t.Peers[holder]; member && !peer.Alive && key.Cause == "" {
					key.Cause = adminwire.PeerID(holder, adminwire.Away)
				}
			}
			snapshots[key] = append(snapshots[key], r.Claim)
			if risk.Alone {
				alone[key] = r.Primary()
			}
		} else if is {
			problem := adminwire.Problem{ID: id, Object: object, Patience: catchUp, What: what + " " + risk.What, Do: risk.Do}
			problem.Failover = risk.Waits || risk.FailsOver
			if r.Awaiting && !r.Importing {
				problem.See = adminwire.SeeBackups
			}
			if r.Restore.Name != "" && !risk.Waits {
				problem.ID, problem.Early = id+"/restore", adminwire.Hidden
			}
			if risk.Left > 0 { // its own ID keeps the countdown from being folded into the problem of its peer or pool
				problem.ID = id + "/awaited"
			}
			if risk.Alone || risk.Waits {
				problem.LostWith = r.Primary()
			}
			if risk.Waits {
				problem.Severity, problem.Patience = adminwire.Critical, 0
			}
			if risk.Waits && r.Claim != "" {
				problem.Cure = adminwire.Cure{Action: adminwire.CurePromote, Label: "Fail over to a copy"}
			}
			all = append(all, problem)
		}
		if r.Target != "" && slices.Contains(r.InSync, r.Target) { // an eviction is refused, or it was annotated by hand
			all = append(all, adminwire.Problem{
				ID: id + "/move", Object: object, Early: adminwire.Hidden, Patience: catchUp,
				What: fmt.Sprintf("%s is moving to %s, and waits for its pods to stop; no restore or image update "+
					"begins meanwhile", what, r.Target),
				Do: fmt.Sprintf("see `rookery operations`; if that does not list it, finish it with `rookery volumes move %s %s`, "+
					"or cancel it with `rookery annotate pv %s %s-`",
					r.Shown(), r.Target, r.Name, volume.TargetAnnotation),
			})
		}
		if used := t.inventories[r.Primary()].Data[r.Name].Bytes; r.Size > 0 && !r.Ending && used/nearlyFull >= r.Size/100 {
			full := adminwire.Problem{
				ID: id + "/full", Object: object,
				What: fmt.Sprintf("%s is %d %% full (`df` in its pod may show more free space)", what, used/max(r.Size/100, 1)),
				Do:   "delete files in it, or raise the claim's resources.requests.storage",
			}
			if r.Claim != "" && !r.Frozen {
				full.Do = "delete files in it, or grow it: " + growCommand(object, roomy(r.Size, used))
				full.Cure = adminwire.Cure{Action: adminwire.CureGrow, Label: "Grow the volume"}
			}
			all = append(all, full)
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(snapshots), func(a, b adminwire.Problem) int { return strings.Compare(a.What, b.What) }) {
		what := t.snapshotCalled(snapshots[key][0])
		if more := len(snapshots[key]) - 1; more > 0 {
			what += fmt.Sprintf(", like %d more,", more)
		}
		all = append(all, adminwire.Problem{
			ID: "snapshots/" + digest(key.What), Patience: catchUp, What: what + " " + key.What, Do: key.Do, Failover: key.Failover,
			Object: adminwire.ObjectOf("VolumeSnapshot", snapshots[key][0]), LostWith: alone[key], Cause: key.Cause,
		})
	}
	return all
}

// snapshotCalled names a VolumeSnapshot (NAMESPACE/NAME) at the beginning of a problem.
func (t *site) snapshotCalled(key string) string {
	if namespace, _, _ := strings.Cut(key, "/"); t.projects[namespace] {
		return "a restore point of project " + namespace
	}
	return "VolumeSnapshot " + key
}

// names lists claims (NAMESPACE/NAME) for a person.
func (t *site) names(claims []string, separator string) string {
	return strings.Join(t.aliases.AllIn("", claims), separator)
}

// claimObject is the claim "NAMESPACE/NAME"; zero for "".
func claimObject(key string) adminwire.Object {
	if key == "" {
		return adminwire.Object{}
	}
	return adminwire.ObjectOf("PersistentVolumeClaim", key)
}

// unanswered are the peers that live and have volumes, and do not say how these are.
func (t *site) unanswered() (all []adminwire.Problem) {
	for _, peer := range slices.Sorted(maps.Keys(t.silent)) {
		has := slices.ContainsFunc(t.Records, func(r lifecycle.Record) bool {
			return !r.Local && (r.Primary() == peer || slices.Contains(r.Copies, peer))
		})
		if err := t.silent[peer]; has && !errors.Is(err, errAway) {
			all = append(all, adminwire.Problem{
				ID: "volumes/" + peer + "/silent", Patience: catchUp,
				What: fmt.Sprintf("peer %s does not report the state of its volumes: %v", peer, err),
				Do:   "if this lasts, " + adminwire.ReadLog(peer),
			})
		}
	}
	return all
}

// disks are the peers whose store cannot be opened, is full, or has lost the files of volumes lately: nothing is kept of these.
func (t *site) disks() (all []adminwire.Problem) {
	for _, peer := range slices.Sorted(maps.Keys(t.inventories)) {
		if why := t.inventories[peer].Broken; why != "" {
			all = append(all, adminwire.Problem{
				ID: "volumes/" + peer + "/broken", Patience: catchUp,
				What: "peer " + peer + " cannot hold replicated volumes or copies: " + why,
				Do:   "check its disk with `dmesg` and `rookery check`; it is tried again automatically",
			})
		}
		if t.inventories[peer].Full {
			all = append(all, adminwire.Problem{
				ID: "volumes/" + peer + "/full", Severity: adminwire.Critical, See: adminwire.SeeKept,
				What: "peer " + peer + " has no room left for replicated volumes: writes to them and copies to it fail",
				Do:   "free space on its disk or in its volumes, or move volumes away" + t.deletable(peer, volume.DefaultPool),
			})
		}
		claims := slices.DeleteFunc(t.inventories[peer].Lost, func(claim string) bool {
			return t.folders[claim].Moving ||
				!slices.ContainsFunc(t.Records, func(r lifecycle.Record) bool { return r.Claim == claim })
		})
		if len(claims) > 0 {
			all = append(all, adminwire.Problem{
				ID: "volumes/" + peer + "/lost",
				What: fmt.Sprintf("peer %s has lost the files of %s, including writes that were not copied yet",
					peer, t.names(claims, ", ")),
				Do: "check the disk of " + peer + "; the claims' events show the age of their copies. " +
					"This warning ends after a day",
			})
		}
	}
	return all
}

// orphans are the files of volumes that the cluster does not know, as after `recover`.
func (t *site) orphans(kept []inventory.Kept) (all []adminwire.Problem) {
	for _, k := range kept {
		if k.Reason == lifecycle.Orphaned && k.Claim != "" && t.inventories[k.Peers[0]].Data[k.Name].Files {
			all = append(all, adminwire.Problem{
				ID:   "kept/" + k.ID,
				What: fmt.Sprintf("the files of an unknown claim %s are kept on %s", t.aliases.Name(k.Claim), k.Peers[0]),
				Do: fmt.Sprintf("to restore the claim: `rookery volumes restore %[1]s`; if it was deleted: "+
					"`rookery volumes discard %[1]s`", k.ID),
			})
		} else if k.Reason == lifecycle.Orphaned && k.Former.Current {
			all = append(all, adminwire.Problem{
				ID:   "kept/" + k.ID,
				What: fmt.Sprintf("%s has data of %s from an earlier installation, which no volume uses", k.Peers[0], k.Former),
				Do: fmt.Sprintf("run `rookery compose up -d` for its project as root on %s, which offers it to new volumes; or "+
					"`rookery volumes restore %[2]s --as NAMESPACE/NAME`; if it is not needed: `rookery volumes discard %[2]s`",
					k.Peers[0], k.ID),
			})
		}
	}
	return all
}

// diverged is kept data that a volume went on without, after a failover or a restore that no person has asked for.
func (t *site) diverged(kept []inventory.Kept) (all []adminwire.Problem) {
	claims, restored, first := map[string][]string{}, map[string][]string{}, []inventory.Kept{}
	for _, k := range kept {
		if k.Reason != lifecycle.Diverged && (k.Reason != lifecycle.Replaced || k.Left >= 0) {
			continue
		}
		if claims[k.ID] == nil {
			first = append(first, k)
		}
		claims[k.ID] = append(claims[k.ID], k.Claim)
		has := func(r lifecycle.Record) bool { return r.Claim == k.Claim && r.RestoredFrom() == k.Name }
		if slices.ContainsFunc(t.Records, has) {
			restored[k.ID] = append(restored[k.ID], k.Claim)
		}
	}
	for _, k := range first {
		if len(restored[k.ID]) == len(claims[k.ID]) { // the command was ended before it could discard the data
			all = append(all, adminwire.Problem{
				ID: "kept/" + k.ID, Object: claimObject(k.Claim),
				What: fmt.Sprintf("%s was restored from the kept data %s, which still uses space on %s",
					t.names(claims[k.ID], " and "), k.ID, strings.Join(k.Peers, " and ")),
				Do: "the restore is done; if all is well with the data: `rookery volumes discard " + k.ID + "`",
			})
			continue
		}
		what := "%s failed over to a copy, or its disk was rolled back; the writes that it lacks are kept on %s"
		if len(claims[k.ID]) > 1 {
			what = "%s failed over to copies, or their disk was rolled back; the writes that they lack are kept on %s"
		}
		if k.Reason == lifecycle.Replaced {
			what = "%s went back to a checkpoint when an update failed; the writes since that checkpoint, " +
				"which may have been acknowledged, are kept on %s"
		}
		all = append(all, adminwire.Problem{
			ID: "kept/" + k.ID, Object: claimObject(k.Claim),
			What: fmt.Sprintf(what, t.names(claims[k.ID], " and "), strings.Join(k.Peers, " and ")),
			Do: fmt.Sprintf("to see the files, and take single ones back: `rookery volumes diff %[1]s`; to go back to all of it: "+
				"`rookery volumes restore %[1]s`; if they are not needed: `rookery volumes discard %[1]s`", k.ID),
		})
	}
	return all
}

// roomy is the least multiple of a volume's size, twice at least, of which what it uses is not nearly all.
func roomy(size, used int64) int64 { return max(2, used/nearlyFull*100/size+1) * size }

// growCommand is the quoted command that sets the size of a claim, in bytes.
func growCommand(claim adminwire.Object, size int64) string {
	patch := fmt.Sprintf(`{"spec":{"resources":{"requests":{"storage":%q}}}}`, resource.NewQuantity(size, resource.BinarySI))
	return fmt.Sprintf("`rookery -n %s patch pvc %s -p '%s'`", claim.Namespace, claim.Name, patch)
}
