# The tokens of the three role accounts are short-lived, and only producers accept them. RBAC cannot
# restrict a token's audience, lifetime or pod. Kubelets are exempt, in case an unrelated account has
# one of these names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: workpulling-role-tokens
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: ["*"]
        operations: ["CREATE"]
        resources: ["serviceaccounts/token"]
        resourceNames: ["workpulling-viewer", "workpulling-submitter", "workpulling-admin"]
  matchConditions:
    - name: not-a-kubelet
      expression: "!('system:nodes' in request.userInfo.groups)"
  validations:
    - expression: >-
        has(object.spec.audiences) && object.spec.audiences == ['workpulling.dev'] && object.spec.expirationSeconds <= 3600 &&
        (!has(object.spec.boundObjectRef) || dyn(object.spec.boundObjectRef) == null)
      reason: Forbidden
      message: a token of this account must have the audience workpulling.dev alone, last at most an hour, and be bound to no object
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: workpulling-role-tokens
spec:
  policyName: workpulling-role-tokens
  validationActions: ["Deny"]
