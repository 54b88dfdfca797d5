// Runs before the page is drawn.
document.documentElement.style.colorScheme = localStorage.getItem("theme") ?? "";
