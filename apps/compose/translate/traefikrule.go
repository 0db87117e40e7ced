package translate

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"strconv"
	"strings"
)

// maxMatches bounds the pairs of a host and a path that one rule comes to.
const maxMatches = 256

// parseRule reads the rule of one of Traefik's routers, which is an expression of Go, as any of some matches.
func parseRule(rule string) ([]match, error) {
	expr, err := parser.ParseExpr(strings.Join(strings.Fields(rule), " "))
	if err != nil {
		return nil, fmt.Errorf("%q is not a rule such as Host(`app.home.arpa`)", rule)
	}
	return matchesOf(expr)
}

func matchesOf(expr ast.Expr) ([]match, error) {
	switch e := expr.(type) {
	case *ast.ParenExpr:
		return matchesOf(e.X)
	case *ast.CallExpr:
		return matchesOfCall(e)
	case *ast.BinaryExpr:
		left, err1 := matchesOf(e.X)
		right, err2 := matchesOf(e.Y)
		switch {
		case err1 != nil:
			return nil, err1
		case err2 != nil:
			return nil, err2
		case e.Op == token.LOR && len(left)+len(right) <= maxMatches:
			return append(left, right...), nil
		case e.Op == token.LAND && len(left)*len(right) <= maxMatches:
			return bothOf(left, right), nil
		case e.Op == token.LOR || e.Op == token.LAND:
			return nil, fmt.Errorf("it has more than %d pairs of a host and a path: split the router", maxMatches)
		}
	}
	return nil, errors.New("only Host, Path and PathPrefix with && and || can be served; for ! give the other " +
		"paths a router of their own, whose longer path wins")
}

// bothOf are the requests that one of left and one of right have.
func bothOf(left, right []match) (all []match) {
	for _, a := range left {
		for _, b := range right {
			both := a
			if a.coversPath(b) {
				both = b
			} else if !b.coversPath(a) {
				continue
			}
			if both.host = max(a.host, b.host); a.host == "" || b.host == "" || a.host == b.host {
				all = append(all, both)
			}
		}
	}
	return all
}

func matchesOfCall(call *ast.CallExpr) (all []match, err error) {
	name := "this matcher"
	if ident, ok := call.Fun.(*ast.Ident); ok {
		name = ident.Name
	}
	for _, arg := range call.Args { // Traefik 2 takes several
		literal, ok := arg.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			return nil, fmt.Errorf("the values of %s have to be in backticks", name)
		}
		text, _ := strconv.Unquote(literal.Value) // the parser has taken it for a string
		m := match{path: "/"}
		switch strings.ToLower(name) {
		case "host", "hostheader":
			m.host, err = hostName(text, false)
		case "path", "pathprefix":
			m.path, m.exact = text, strings.EqualFold(name, "path")
			clean := path.Clean("/" + text)
			if text != clean && text != clean+"/" || text == "//" || strings.ContainsAny(text, "{}% ") {
				err = fmt.Errorf("%q is not a plain path such as /api", text)
			}
		case "clientip":
			err = errors.New("ClientIP cannot be served in a rule: use the middleware ipallowlist")
		default:
			err = fmt.Errorf("%s cannot be served: write the rule with Host, Path and PathPrefix", name)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	if len(all) == 0 || len(all) > maxMatches {
		return nil, fmt.Errorf("%s needs from 1 to %d values", name, maxMatches)
	}
	return all, nil
}
