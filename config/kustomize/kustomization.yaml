# Teaches kustomize the fields of flows and pools. Add this directory to `components` in your
# kustomization; overlays inherit it. See docs/operate/install.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
  - fields.yaml
  - references.yaml
