package adminwire

import (
	"cmp"
	"time"
)

// The paths of the routes. docs/reference/console-api.md describes them.
const (
	UsersPath   = "/rookery/v1/users"
	DevicesPath = "/session/devices"
)

// Unconfined is a query parameter of adding a user and of granting a role. If it is "true", the role's namespace is not
// confined. Without it, one that cannot be confined is refused with 428 Precondition Required.
const Unconfined = "unconfined"

// User is a local user, as administrators see one.
type User struct {
	Name    string    `json:"name"` // without "local:"
	Created time.Time `json:"created"`
	Roles   []Role    `json:"roles"`
}

// Role is what a binding gives to a user.
type Role struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace,omitempty"` // empty: the whole cluster
}

// String is such as "edit in shop".
func (r Role) String() string { return r.Name + " in " + cmp.Or(r.Namespace, "the whole cluster") }

// NewUser asks for a user.
type NewUser struct {
	Name     string `json:"name"`
	Password string `json:"password"`
	Role     Role   `json:"role"`
}

// NewPassword asks for another password.
type NewPassword struct {
	Password string `json:"password"`
}

// Device is a browser that has a session, of any kind of user.
type Device struct {
	ID       string    `json:"id"`
	User     string    `json:"user"`    // as RBAC names it
	Browser  string    `json:"browser"` // such as "Firefox on Android", by its own word
	Address  string    `json:"address"` // from which it has signed in
	SignedIn time.Time `json:"signedIn"`
	Expires  time.Time `json:"expires"`
	Current  bool      `json:"current,omitempty"` // it is the one that asks
}

// UserChange answers a change of a user.
type UserChange struct {
	// Warning names the peers that may still accept what was taken away, or says that the user can become root.
	Warning string `json:"warning,omitempty"`
	// Note says how the user is confined.
	Note string `json:"note,omitempty"`
}
