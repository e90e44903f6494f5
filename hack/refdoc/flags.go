package main

import (
	"flag"
	"fmt"
	"strings"

	"sigs.k8s.io/controller-runtime/pkg/log/zap"

	"github.com/workpulling/workpulling/internal/app/operator"
)

const flagsIntro = `# Flags of the operator

Generated from the code by ` + "`make docs`" + `. The chart sets several of them, and passes its value ` + "`extraArgs`" + ` last, so that
it overrides them. The chart's roles name the objects of ` + "`--ca-secret`, `--leader-election-id` and\n`--token-reviewer-cluster-role`" + `, so change the roles along with these flags.

| flag | default | meaning |
|---|---|---|
`

// flagsPage is a page with a table of the flags of the operator's command.
func flagsPage() string {
	var page strings.Builder
	page.WriteString(flagsIntro)
	options := operator.Defaults()
	var logging []string
	operator.Flags(&options, &zap.Options{}).VisitAll(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "zap-") && f.Name != "zap-log-level" {
			logging = append(logging, "`--"+f.Name+"`")
			return
		}
		value := ""
		if f.DefValue != "" {
			value = "`" + f.DefValue + "`"
		}
		_, usage := flag.UnquoteUsage(f)
		fmt.Fprintf(&page, "| `--%s` | %s | %s |\n", f.Name, value, cell(oneLine(usage)))
	})
	fmt.Fprintf(&page, "| %s | | the format of the log, as in controller-runtime; see `--help` |\n", strings.Join(logging, ", "))
	return page.String()
}
