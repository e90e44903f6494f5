package runtimeconfig

// LauncherBin is the entrypoint of the container that runs a pool's commands. It is a link to
// PrestopBin, which contains the launcher.
const LauncherBin = BinDir + "/launcher"

// CommandConfigSuffix follows WorkerConfigName in the name of the ConfigMap of workers that run a
// command. They have a document of their own, so that during a rollout to or from a command each
// worker keeps the handler that it was made for. No other name ends like this, because a flow's
// name has no dot.
const CommandConfigSuffix = ".handler.command"
