package connect

import (
	_ "embed"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const tokenSeconds = 3600

//go:embed script.tmpl
var scriptText string

// Script returns the shell commands that carry the plan out, or "" if nothing is missing.
// kubectl is the command with its flags.
//
// The app and the namespace are patched, because no form of kubectl apply is safe for a part of
// an object. A client-side apply replaces the record of the user's last one, and a server-side apply
// takes over the fields of that record and then removes those that it does not list. The patch has a
// field manager of its own, because Flux removes the fields of kubectl's.
func (p *Plan) Script(kubectl string) (string, error) {
	if p.isEmpty() {
		return "", nil
	}
	script := template.New("")
	// indented executes a template that is a YAML mapping, for a place at some depth.
	indented := func(name string, depth int, data any) (string, error) {
		var out strings.Builder
		err := script.ExecuteTemplate(&out, name, data)
		return strings.ReplaceAll(out.String(), "\n", "\n"+strings.Repeat("  ", depth)), err
	}
	if _, err := script.Funcs(template.FuncMap{"quote": strconv.Quote, "lower": strings.ToLower, "indented": indented}).Parse(scriptText); err != nil {
		return "", err
	}
	tokenVolume, caVolume := p.Kind.volumeNames()
	var out strings.Builder
	err := script.Execute(&out, map[string]any{
		"Request": p.Request, "Kubectl": kubectl, "APIVersion": p.Kind.resource.GroupVersion().String(),
		"IsPool": p.Kind == poolKind, "IsCronJob": p.Kind == cronJobKind, "Operations": p.operations,
		"Role": p.roleName(), "Roles": p.roles, "Verbs": p.verbs(), "Bind": p.bind, "Applies": p.appliesObjects(),
		"Grantor": p.grantor, "GrantorRole": grantorRole, "Moves": p.moves,
		"Account": p.account, "NewAccount": p.newAccount, "Label": p.label, "LabelName": v1alpha1.LabelCAFrom,
		"Containers": p.containers, "Labels": p.labels,
		"Token":    slices.ContainsFunc(p.containers, func(c container) bool { return c.Token }),
		"CA":       slices.ContainsFunc(p.containers, func(c container) bool { return c.CA }),
		"TokenDir": runtimeconfig.TokenDir, "TokenVolume": tokenVolume, "Audience": runtimeconfig.TokenAudience, "TokenSeconds": tokenSeconds,
		"CADir": runtimeconfig.CADir, "CAVolume": caVolume, "CAConfigMap": runtimeconfig.CAConfigMapName,
	})
	return out.String(), err
}
