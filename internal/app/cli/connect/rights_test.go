package connect

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
)

const (
	ownVerbs    = `"create", "get"`
	sharedVerbs = ownVerbs + `, "browse", "share"`
)

var connectedWeb = fmt.Sprintf(deployment, "shop", `serviceAccountName: web,
	containers: [{name: app, volumeMounts: [{name: workpulling-ca, mountPath: /etc/workpulling/ca},
		{name: workpulling-token, mountPath: /var/run/secrets/workpulling.dev}]}],
	volumes: [{name: workpulling-ca, configMap: {name: workpulling-ca}},
		{name: workpulling-token, projected: {sources: [{serviceAccountToken: {audience: workpulling.dev, path: token}}]}}]`)

// granted returns the Role and the RoleBinding of an earlier connect.
func granted(app, account, verbs string) []string {
	start := fmt.Sprintf(`{apiVersion: rbac.authorization.k8s.io/v1, metadata: {name: "workpulling:orders:shop:%s", namespace: shop, labels: {team: sales}}, `, app)
	return []string{
		start + `kind: Role, rules: [{apiGroups: [workpulling.dev], resources: [workpullingflows/jobs], resourceNames: [orders], verbs: [` + verbs + `]}]}`,
		start + `kind: RoleBinding, roleRef: {kind: Role, name: "workpulling:orders:shop:` + app + `"},
			subjects: [{kind: ServiceAccount, namespace: shop, name: ` + account + `}]}`,
	}
}

// printed lists the documents of a script, each as its kind, the end of its name and a Role's verbs.
func printed(script string) (documents []string) {
	parts := regexp.MustCompile(`(?s)\nkind: (\w+)\nmetadata:\n {2}name: "?(?:workpulling:orders:shop:)?([^"\n]+)(?:.*?verbs: \[(.*?)\])?`)
	for _, block := range heredoc.FindAllStringSubmatch(script, -1) {
		for document := range strings.SplitSeq(block[1], "\n---\n") {
			documents = append(documents, strings.TrimSpace(strings.Join(parts.FindStringSubmatch(document)[1:], " ")))
		}
	}
	return documents
}

func TestOnlyWhatIsMissingIsPrinted(t *testing.T) {
	shared, own := granted("web", "web", sharedVerbs), granted("web", "web", ownVerbs)
	for name, c := range map[string]struct {
		existing, want []string
		separate       bool
	}{
		"only mounted":       {want: []string{"Role web " + sharedVerbs, "RoleBinding web"}},
		"connected":          {existing: shared},
		"connected by 0.7":   {existing: own, want: []string{"Role web " + sharedVerbs}},
		"without a binding":  {existing: shared[:1], want: []string{"RoleBinding web"}},
		"an earlier account": {existing: granted("web", "old", sharedVerbs), want: []string{"RoleBinding web"}},
		"a new label":        {existing: []string{strings.Replace(shared[0], "team", "old", 1), shared[1]}, want: []string{"Role web " + sharedVerbs}},
		"separate":           {separate: true, want: []string{"Role web " + ownVerbs, "RoleBinding web"}},
		"already separate":   {separate: true, existing: own},
		"leaving the app":    {separate: true, existing: shared, want: []string{"Role web " + ownVerbs}},
		"leaving with another Deployment": {
			separate: true, existing: append(granted("api", "web", sharedVerbs), shared...), want: []string{"Role api " + ownVerbs, "Role web " + ownVerbs},
		},
		"separate beside another account": {separate: true, existing: append(granted("api", "api", sharedVerbs), own...)},
	} {
		t.Run(name, func(t *testing.T) {
			g, request := gomega.NewWithT(t), web()
			request.Separate = c.separate
			notes, text, err := script(t, request, append([]string{connectedWeb}, c.existing...)...)
			g.Expect(printed(text), err).To(gomega.Equal(c.want), text)
			if c.want == nil {
				g.Expect(text).To(gomega.BeEmpty())
			}
			g.Expect(strings.Contains(notes, "Nothing is missing")).To(gomega.Equal(c.want == nil), notes)
		})
	}
}

func TestSeparateFailsIfAnotherRoleGivesShare(t *testing.T) {
	request := web()
	request.Separate = true
	gomega.NewWithT(t).Expect(rights{account: appVerbs}.script(t, request, connectedWeb)).Error().
		To(gomega.MatchError(gomega.ContainSubstring("(allowed by RoleBinding all); remove the verb there")))
}

func TestACallerWithoutTheVerbsBorrowsThem(t *testing.T) {
	g, admin := gomega.NewWithT(t), rights{caller: []string{"bind"}}
	_, text, err := admin.script(t, web(), connectedWeb)
	g.Expect(printed(text), err).To(gomega.Equal([]string{"RoleBinding web:grantor", "Role web " + sharedVerbs, "RoleBinding web"}))
	g.Expect(text).To(gomega.And(gomega.ContainSubstring("name: workpulling-connect\n"), gomega.ContainSubstring("kind: User\n    name: \"ana\"")))

	for refused, want := range map[string]string{"nothing": "apply apply delete", "kind: Role": "apply apply delete failed"} {
		const kubectl = `kubectl() { echo "$1"; [ "$1" = delete ] || ! grep -x "$REFUSED" >/dev/null; }`
		run := exec.CommandContext(t.Context(), "sh", "-c", `REFUSED=$1 sh || echo failed`, "sh", refused)
		run.Stdin = strings.NewReader(kubectl + "\n" + text)
		out, err := run.Output()
		g.Expect(strings.Fields(string(out)), err).To(gomega.Equal(strings.Fields(want)), "if the cluster refuses %s", refused)
	}

	_, text, err = rights{caller: []string{"escalate", "bind"}}.script(t, web(), connectedWeb)
	g.Expect(text, err).NotTo(gomega.ContainSubstring("grantor"))

	g.Expect(rights{}.script(t, web(), connectedWeb)).Error().To(gomega.And(
		gomega.MatchError(client.ErrForbidden), gomega.MatchError(gomega.HaveSuffix("-n shop --clusterrole=workpulling-connect --user='ana'"))))
	separate := web()
	separate.Separate = true
	g.Expect(rights{}.script(t, separate, connectedWeb)).Error().NotTo(gomega.HaveOccurred())
}
