package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"
)

const permissionsPage = "docs/design/permissions.md"

// The page of rights gives a reason for every right of the operator, and names no other.
func TestEveryRightIsOnThePage(t *testing.T) {
	for _, table := range []struct{ page, heading, file string }{
		{permissionsPage, "## In every namespace (ClusterRole)", "role.yaml"},
		{permissionsPage, "## With an issuer of cert-manager", "certificate_requests_role.yaml"},
		{permissionsPage, "## In the operator's own namespace (Role)", "namespaced_role.yaml"},
		{"docs/operate/security.md", "A ClusterRoleBinding to `workpulling-token-reviewer`", "token_reviewer_role.yaml"},
	} {
		raw, err := os.ReadFile(filepath.Join(root, "config", "rbac", table.file))
		if err != nil {
			t.Fatal(err)
		}
		var role rbacv1.ClusterRole
		if err := yaml.UnmarshalStrict(raw, &role); err != nil {
			t.Fatalf("parsing %s: %v", table.file, err)
		}
		if diff := cmp.Diff(rightsOfRole(role.Rules), rightsOfTable(t, table.page, table.heading)); diff != "" {
			t.Errorf("%s, %q (-%s +page):\n%s", table.page, table.heading, table.file, diff)
		}
	}
}

// So does it for what the operator may besides where there is a scaler.
func TestTheRightsForAScalerAreOnThePage(t *testing.T) {
	raw, err := os.ReadFile(filepath.Join(root, "config", "scaler", "rbac.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var rules []rbacv1.PolicyRule
	for document := range strings.SplitSeq(string(raw), "\n---\n") {
		var role rbacv1.ClusterRole
		if err := yaml.Unmarshal([]byte(document), &role); err != nil {
			t.Fatal(err)
		}
		if role.Name == "workpulling-scaler-trust" || role.Kind == "Role" {
			rules = append(rules, role.Rules...)
		}
	}
	if diff := cmp.Diff(rightsOfRole(rules), rightsOfTable(t, permissionsPage, "## With a scaler")); diff != "" {
		t.Errorf("%s (-config/scaler +page):\n%s", permissionsPage, diff)
	}
}

// rightsOfRole writes each right as "verb resource", with " named x" where it holds for that name alone.
func rightsOfRole(rules []rbacv1.PolicyRule) (rights []string) {
	for _, rule := range rules {
		names := []string{""}
		if len(rule.ResourceNames) > 0 {
			names = nil
		}
		for _, name := range rule.ResourceNames {
			names = append(names, " named "+name)
		}
		for _, resource := range rule.Resources {
			for _, verb := range rule.Verbs {
				for _, name := range names {
					rights = append(rights, verb+" "+resource+name)
				}
			}
		}
	}
	slices.Sort(rights)
	return rights
}

var (
	tableRow = regexp.MustCompile("^\\| (`.+?) \\| (.+?) \\| .+ \\|$")
	// One resource, and the name that its verbs are restricted to.
	rightOf = regexp.MustCompile("`([^`]+)`( named `([^`]+)`)?")
)

// rightsOfTable reads the same out of the first table below a heading.
func rightsOfTable(t *testing.T, page, heading string) (rights []string) {
	t.Helper()
	_, below, found := strings.Cut(prose(t, filepath.Join(root, page)), "\n"+heading)
	if !found {
		t.Fatalf("no heading %q", heading)
	}
	_, table, _ := strings.Cut(below, "\n|---|---|---|\n")
	for line := range strings.Lines(table) {
		row := tableRow.FindStringSubmatch(strings.TrimSpace(line))
		if row == nil {
			break
		}
		for _, right := range rightOf.FindAllStringSubmatch(row[1], -1) {
			name := ""
			if right[3] != "" {
				name = " named " + right[3]
			}
			for verb := range strings.SplitSeq(row[2], ", ") {
				rights = append(rights, verb+" "+right[1]+name)
			}
		}
	}
	slices.Sort(rights)
	return rights
}
