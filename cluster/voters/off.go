package voters

import "slices"

// stepDown hands leadership on when this peer is to be switched off, so that the next leader can take its vote. Unlike
// one that is removed, it keeps answering until then.
func (v *view) stepDown() (Change, bool) {
	if !v.peers[v.Self].Off {
		return Change{}, false
	}
	for _, name := range v.voters {
		if p, recorded := v.peers[name]; recorded && p.Alive && !p.Off && !p.Witness {
			return Change{Transfer, name, "this peer, the leader, is to be switched off"}, true
		}
	}
	return Change{}, false
}

// release takes the vote of a peer that is to be switched off. If the quorum needs that vote because other voters are
// dead, one of these goes first, as far as fewer are wanted.
func (v *view) release() (Change, bool) {
	on := slices.DeleteFunc(slices.Clone(v.voters), func(name string) bool { return v.peers[name].Off })
	if len(on) == len(v.voters) || v.peers[v.Self].Off {
		return Change{}, false
	}
	for _, name := range slices.Backward(v.voters) {
		_, recorded := v.peers[name]
		switch {
		case !recorded || !v.safeWithout(name):
		case v.peers[name].Off:
			return Change{Demote, name, "it is to be switched off"}, true
		case !v.healthy(name) && len(on) > v.want:
			return Change{Demote, name, "it is dead, and another voter is to be switched off"}, true
		}
	}
	return Change{}, false
}
