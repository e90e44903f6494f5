# Adds health checks for flows and pools to argocd-cm. Add this directory to `components` in the
# kustomization that installs Argo CD. See docs/operate/install.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: argocd-cm.yaml
