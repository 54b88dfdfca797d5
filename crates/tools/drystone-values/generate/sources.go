package main

import (
	"archive/zip"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"log"
	"os/exec"
	"path"
	"regexp"
	"strings"
)

// The folder with the types of each module.
var modules = map[string]string{
	"k8s.io/api":                     ".",
	"k8s.io/apimachinery":            "pkg",
	"k8s.io/apiextensions-apiserver": "pkg/apis",
	"k8s.io/kube-aggregator":         "pkg/apis",
}

var groupName = regexp.MustCompile(`GroupName = "(.*)"`)

// declarations are the types of one release, by import path and name.
type declarations map[string]*declaration

type declaration struct {
	all                    declarations
	importPath, apiVersion string
	file                   *ast.File
	spec                   *ast.TypeSpec
	isDescribed            bool
}

func load(release string) declarations {
	all := declarations{}
	for module, folder := range modules {
		sources := download(module + "@" + release)
		check(fs.WalkDir(sources, folder, func(name string, _ fs.DirEntry, err error) error {
			isSkipped := strings.HasSuffix(name, "_test.go") || strings.Contains(name, "generated") ||
				strings.Contains(name, "testapigroup")
			if strings.HasSuffix(name, ".go") && !isSkipped {
				all.add(sources, module, name)
			}
			return err
		}))
	}
	return all
}

func download(module string) fs.FS {
	// The command fails for a module that needs a newer Go to compile, but gives its sources.
	text, err := exec.Command("go", "mod", "download", "-json", module).Output()
	var answer struct{ Zip string }
	if json.Unmarshal(text, &answer) != nil || answer.Zip == "" {
		log.Fatalf("%s: %v: %s", module, err, text)
	}
	return must(fs.Sub(must(zip.OpenReader(answer.Zip)), module))
}

func (all declarations) add(sources fs.FS, module, name string) {
	file := must(parser.ParseFile(token.NewFileSet(), name, must(fs.ReadFile(sources, name)), 0))
	importPath, version := path.Join(module, path.Dir(name)), apiVersion(sources, path.Dir(name))
	ast.Inspect(file, func(node ast.Node) bool {
		if spec, ok := node.(*ast.TypeSpec); ok {
			all[importPath+"."+spec.Name.Name] = &declaration{all, importPath, version, file, spec, false}
		}
		_, isFunction := node.(*ast.FuncDecl)
		return !isFunction
	})
}

func apiVersion(sources fs.FS, folder string) string {
	if folder == "pkg/apis/meta/v1" {
		return "meta"
	}
	register, _ := fs.ReadFile(sources, folder+"/register.go") // only API groups have one
	if group := groupName.FindSubmatch(register); group != nil {
		return path.Join(string(group[1]), path.Base(folder))
	}
	return ""
}

// resolve finds a type that is named in d's file.
func (d *declaration) resolve(expression ast.Expr) *declaration {
	name := types.ExprString(expression)
	key := d.importPath + "." + name
	for _, spec := range d.file.Imports {
		importPath := strings.Trim(spec.Path.Value, `"`)
		alias := path.Base(importPath)
		if spec.Name != nil {
			alias = spec.Name.Name
		}
		if rest, ok := strings.CutPrefix(name, alias+"."); ok {
			key = importPath + "." + rest
		}
	}
	if d.all[key] == nil {
		log.Fatal("unknown type ", key)
	}
	return d.all[key]
}
