// The pages work without this script. It makes Back reliable, and adds local times and shortcuts.
"use strict";

// Back can't reload the response to a form, and has to notice if the record changed in the meantime.
if (document.body.dataset.address) {
  history.replaceState(null, "", document.body.dataset.address + location.hash);
}

for (const time of document.querySelectorAll("time")) {
  time.title += "\n" + new Date(time.dateTime).toLocaleString() + " local time";
}

// j and k go to the next and the previous record, and / to the search.
document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, textarea, select")) {
    return;
  }
  if (event.key === "/") {
    event.preventDefault();
    document.querySelector("input[type=search]").focus();
  }
  const step = { j: 1, k: -1 }[event.key];
  const records = [...document.querySelectorAll(".records a")];
  if (step && records.length > 0) {
    const at = records.indexOf(document.activeElement);
    const next = at < 0 ? 0 : Math.min(Math.max(at + step, 0), records.length - 1);
    records[next].focus();
  }
});
