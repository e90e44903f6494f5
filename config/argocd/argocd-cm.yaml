# Argo CD health checks for flows, pools and sources:
#
#   kubectl -n argocd patch configmap argocd-cm --patch-file config/argocd/argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.workpulling.dev_WorkPullingFlow: &health |
    -- Argo CD does not open the string library, and it reports objects that are being deleted itself.
    local status = obj.status or {}
    if status.observedGeneration ~= obj.metadata.generation then
      return {status = "Progressing", message = "Waiting for the operator to observe the spec"}
    end

    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function holds(condition)
      return condition ~= nil and condition.status == "True"
    end
    local function health(result, condition)
      local message = condition.reason
      if (condition.message or "") ~= "" then
        message = message .. ": " .. condition.message
      end
      return {status = result, message = message}
    end

    local ready = conditions.Ready
    if holds(conditions.Stalled) then
      return health("Degraded", conditions.Stalled)
    elseif holds(conditions.Reconciling) then
      return health("Progressing", conditions.Reconciling)
    elseif ready == nil then
      return {status = "Progressing", message = "Waiting for the Ready condition"}
    elseif not holds(ready) then
      return health("Progressing", ready)
    elseif ready.reason == "Suspended" then
      return health("Suspended", ready)
    elseif conditions.Progressing ~= nil and conditions.Progressing.reason == "Paused" then
      return health("Suspended", conditions.Progressing)
    end
    return health("Healthy", ready)
  resource.customizations.health.workpulling.dev_WorkerPool: *health
  resource.customizations.health.workpulling.dev_JobSource: *health
