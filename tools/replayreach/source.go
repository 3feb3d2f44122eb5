package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// source lists the places in the workflow packages that histories must reach.
type source struct {
	// functions are those that can send a command, because they take a workflow.Context, and the decisions in the files
	// decide.go. Validators are left out, because a replay never runs them.
	functions []function
	// versionChecks are the calls of workflow.GetVersion and Patch.Applies, each at its opening parenthesis.
	versionChecks []span
	// versionBranches are the bodies of the ifs and cases whose condition names a version.
	versionBranches []span
}

// function is a function's body. Its name has the form "proxy.decide", also for a method.
type function struct {
	span
	name string
}

// versionName matches the constants of a workflow's versions, and the flags that carry them into pure functions.
var versionName = regexp.MustCompile(`^(version[A-Z]|beforeV[0-9])`)

// readSource parses the workflow packages of the project whose root is tree.
func readSource(tree fs.FS) (source, error) {
	var code source
	err := fs.WalkDir(tree, "workflows", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		return code.addFile(name, text)
	})
	return code, err
}

func (s *source) addFile(name string, text []byte) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	spanOf := func(start, end token.Pos) span {
		from, to := positions.Position(start), positions.Position(end)
		return span{name, position{from.Line, from.Column}, position{to.Line, to.Column}}
	}

	for _, declaration := range file.Decls {
		f, isFunction := declaration.(*ast.FuncDecl)
		if !isFunction || strings.HasPrefix(f.Name.Name, "validate") {
			continue
		}
		if path.Base(name) == "decide.go" || contains(f.Type, isWorkflowContext) {
			s.functions = append(s.functions, function{spanOf(f.Body.Pos(), f.Body.End()), file.Name.Name + "." + f.Name.Name})
		}
		if file.Name.Name == "patch" { // it checks versions on behalf of its callers
			continue
		}

		for node := range ast.Preorder(f.Body) {
			switch node := node.(type) {
			case *ast.CallExpr:
				if isVersionCheck(node) {
					s.versionChecks = append(s.versionChecks, spanOf(node.Lparen, node.Lparen))
				}
			case *ast.IfStmt:
				if namesVersion(node.Cond) {
					s.versionBranches = append(s.versionBranches, spanOf(node.Body.Pos(), node.Body.End()))
				}
			case *ast.CaseClause:
				if slices.ContainsFunc(node.List, namesVersion) {
					s.versionBranches = append(s.versionBranches, spanOf(node.Colon, node.End()))
				}
			}
		}
	}
	return nil
}

// contains reports whether root, or a node within it, matches.
func contains(root ast.Node, matches func(ast.Node) bool) bool {
	return slices.ContainsFunc(slices.Collect(ast.Preorder(root)), matches)
}

func isWorkflowContext(node ast.Node) bool {
	selector, ok := node.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	pkg, ok := selector.X.(*ast.Ident)
	return ok && pkg.Name == "workflow" && selector.Sel.Name == "Context"
}

func isVersionCheck(node ast.Node) bool {
	call, ok := node.(*ast.CallExpr)
	if !ok {
		return false
	}
	selector, ok := call.Fun.(*ast.SelectorExpr)
	return ok && (selector.Sel.Name == "GetVersion" || selector.Sel.Name == "Applies")
}

func namesVersion(condition ast.Expr) bool {
	return contains(condition, func(node ast.Node) bool {
		name, isName := node.(*ast.Ident)
		return isVersionCheck(node) || (isName && versionName.MatchString(name.Name))
	})
}
