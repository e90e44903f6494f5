// Applies the chosen theme before the first paint, which a module would come too late for.
document.documentElement.dataset.theme = localStorage.getItem("theme") ?? "";
