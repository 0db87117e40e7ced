// Package promote has a replicated volume that waits for its peer go on from an outdated copy. It chooses the copies,
// so that a person can be told what would be lost, and then asks the peers through the API; they carry it out
// (volume/lifecycle). Package peer/routes/storage runs it as an operation.
package promote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Peers say which copies they have.
type Peers interface {
	Promotion(ctx context.Context, volume string) (inventory.Promotion, error)
}

// Promoter plans promotions and carries them out. All fields are required.
type Promoter struct {
	API   kubernetes.Interface
	Peers Peers
}

// Plan is a promotion of a volume and of those that are used together with it.
type Plan struct {
	inventory.Promotion
	Chosen []inventory.Copy `json:"chosen"` // one for each of Volumes, in their order
}

// Plan chooses the copies on a peer; "": the newest. It changes nothing.
func (p Promoter) Plan(ctx context.Context, namespace, claim, peer string) (Plan, error) {
	pv, err := claims.Volume(ctx, p.API, namespace, claim)
	if err != nil {
		return Plan{}, err
	}
	if volume.Kind(pv) != volume.KindReplicated {
		return Plan{}, fmt.Errorf("the volume of claim %s is not replicated, so it has no copies",
			claims.Claimed{Claim: claim, PV: pv}.Shown())
	}
	if err := volume.Restoring(pv); err != nil {
		return Plan{}, err
	}
	costs, err := p.Peers.Promotion(ctx, pv.Name)
	if err != nil {
		return Plan{}, fmt.Errorf("look for copies: %w", err)
	}
	chosen, err := chooseCopies(costs, peer)
	plan := Plan{costs, chosen}
	if better := plan.Better(); err == nil && peer == "" && better != nil && !better.Away {
		return Plan{}, fmt.Errorf("the copy on %s is in sync, but that peer has not answered: try again in a moment. "+
			"To go on from the outdated copy on %s, name that peer", better.Peer, chosen[0].Peer)
	}
	return plan, err
}

// Better returns a copy in sync whose peer has not answered, if an outdated one is chosen; else nil.
func (p Plan) Better() *inventory.Copy {
	if len(p.Silent) == 0 || !slices.ContainsFunc(p.Chosen, func(c inventory.Copy) bool { return c.Outdated }) {
		return nil
	}
	return &p.Silent[max(slices.IndexFunc(p.Silent, func(c inventory.Copy) bool { return !c.Away }), 0)]
}

// chooseCopies picks a copy for each volume: those of one peer, which are of one moment, if a peer has them all.
func chooseCopies(costs inventory.Promotion, peer string) (chosen []inventory.Copy, err error) {
	if costs.Waits == "" {
		return nil, fmt.Errorf("the volume needs no promotion: it is on %s, or fails over automatically. "+
			"`rookery volumes move` moves it", costs.Peer)
	}
	on := func(v inventory.PromotedVolume, peer string) int {
		return slices.IndexFunc(v.Copies, func(c inventory.Copy) bool { return c.Peer == peer || peer == "" })
	}
	for _, c := range costs.Volumes[0].Copies {
		lacks := func(v inventory.PromotedVolume) bool { return on(v, c.Peer) < 0 }
		if peer == "" && !slices.ContainsFunc(costs.Volumes, lacks) {
			peer = c.Peer
		}
	}
	for _, v := range costs.Volumes {
		switch i := on(v, peer); {
		case i >= 0:
			chosen = append(chosen, v.Copies[i])
		case peer != "":
			return nil, fmt.Errorf("%s has no copy of %s, or does not answer: `rookery volumes` lists the copies",
				peer, v.Shown())
		default:
			return nil, fmt.Errorf("no peer that answers has a copy of %s. Bring %s or a peer with a copy back, "+
				"mount any disk that `rookery pools` lists as failed, look at `rookery volumes kept`, or restore the claim from a backup",
				v.Shown(), costs.Peer)
		}
	}
	return chosen, nil
}

// promotionTime is well above the time in which the lease of a peer ends, also after a planned restart.
const promotionTime = 3 * time.Minute

// Steps returns the plan of one run, for the daemon. It needs only API.
func (p Promoter) Steps(plan Plan) executor.Plan {
	s := &steps{Plan: plan, api: p.API, ordered: map[string]bool{}}
	return executor.Plan{API: p.API, Commit: s.commit, Release: s.withdraw}
}

// steps are those of one run. Nothing can be copied ahead, and the pods on a peer that is away are fenced.
type steps struct {
	Plan
	api     kubernetes.Interface
	ordered map[string]bool // by volume
}

// commit orders the volumes, and waits until the peers have removed the orders.
func (s *steps) commit(ctx context.Context, run *executor.Run) error {
	homes, pending := map[string]string{}, false
	for i, v := range s.Volumes {
		pv, err := s.api.CoreV1().PersistentVolumes().Get(ctx, v.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		home := volume.Home(pv)
		promoted := home == s.Chosen[i].Peer && home != s.Peer // as by an earlier run
		if homes[v.Name] = home; !s.ordered[v.Name] && !promoted {
			if err := run.Promote(ctx, v.Name, s.Chosen[i].Peer); err != nil {
				return err
			}
			s.ordered[v.Name], pending = true, true
		}
		pending = pending || pv.Annotations[volume.PromoteAnnotation] == s.Chosen[i].Peer
	}
	if run.Lasted("fencing", pending && s.Away, 3*time.Second) {
		run.Say("The promotion waits until %s has certainly stopped its pods. That takes up to two minutes if its "+
			"daemon was stopped for a restart.", s.Peer)
	}
	if run.Lasted("ordered", pending, promotionTime) {
		return executor.ErrTimeout
	} else if pending {
		return executor.ErrPending
	}
	for _, v := range s.Volumes {
		if homes[v.Name] == s.Peer && s.Away {
			run.Say("%s has come back meanwhile, and %s is there.", s.Peer, v.Shown())
			continue
		}
		run.Say("%s failed over to the copy on %s.", v.Shown(), homes[v.Name])
		if err := s.replaceStranded(ctx, run, v.Claim); err != nil {
			return err
		}
	}
	return nil
}

func (s *steps) withdraw(ctx context.Context, run *executor.Run, failure error) error {
	if failure == nil {
		return nil
	}
	failure = fmt.Errorf("promote the copy: %w. `rookery status` says what the volume waits for", failure)
	for i, v := range s.Volumes {
		failure = errors.Join(failure, run.WithdrawPromotion(ctx, v.Name, s.Chosen[i].Peer))
	}
	return failure
}

// replaceStranded deletes the pods of a claim that would stay on a peer which is away.
func (s *steps) replaceStranded(ctx context.Context, run *executor.Run, claim string) error {
	namespace, name := claimref.Split(claim, "")
	pods, err := claims.Pods(ctx, s.api, namespace, name)
	for _, pod := range pods {
		if err != nil || !s.Away || pod.Spec.NodeName != s.Peer || pod.DeletionTimestamp != nil {
			continue
		}
		run.Say("Pod %s is deleted: it would stay on %s.", pod.Name, s.Peer)
		err = run.Stop(ctx, &pod, executor.Stopping{Delete: true})
	}
	return err
}
