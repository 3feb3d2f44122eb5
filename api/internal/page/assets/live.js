// Tells the reader of a live page when its data is not current. htmx refreshes the element #live, and keeps the old
// content when that fails. This script watches those requests, and fills in the template "stale".
//
// Ages come from the browser's wall clock. The server's clock may differ from it, and performance.now() stands
// still while a laptop sleeps.

// overdueMs is the age at which the data has missed two refreshes.
const overdueMs = 15_000;
// catchUpMs is how long an overdue page may take to refresh before it warns. Browsers stop or slow the timers of a
// hidden tab, so without this wait the notice would flash whenever the reader returns to a healthy page.
const catchUpMs = 2_000;

const title = document.title;
const byID = (id) => document.getElementById(id);

let loadedAt = Date.now(); // when the data on the page was requested
let catchUpAt = null; // when the data was found to be overdue
let failure = null; // of the latest refresh: {reason, isGone, isSilent}
let hasSeenRun = false; // in the present data, or in any before
let isFilterWaiting = false; // for a server that has failed to apply it

document.addEventListener("htmx:before:request", ({ detail: { ctx } }) => {
  ctx.requestedAt = Date.now();
});

document.addEventListener("htmx:after:request", (event) => {
  const { ctx } = event.detail;
  if (ctx.hx.refresh) return; // the login has expired, and htmx loads the form

  const found = failureOf(ctx);
  if (found) {
    event.preventDefault();
    recordFailure(ctx, found);
  }
});

document.addEventListener("htmx:error", ({ detail: { ctx } }) => {
  if (ctx) recordFailure(ctx, { reason: "The server does not answer.", isSilent: true });
});

document.addEventListener("htmx:after:swap", ({ detail: { ctx } }) => {
  if (failure?.isGone) {
    // The name belongs to a new object, and the forms and notices outside #live belong to the old one.
    location.replace(byID("live").getAttribute("hx-get"));
    return;
  }
  if (isFilter(ctx)) {
    isFilterWaiting = false;
    showFilterError("");
  }
  loadedAt = ctx.requestedAt;
  catchUpAt = null;
  failure = null;
});

document.addEventListener("htmx:finally:request", ({ detail: { ctx } }) => {
  render();
  const isServerBack = !isFilter(ctx) && !failure;
  if (isFilterWaiting && isServerBack) {
    isFilterWaiting = false;
    htmx.trigger(byID("filter"), "change");
  }
});
document.addEventListener("visibilitychange", tick);
setInterval(tick, 1000);
render();

// failureOf returns null for a response with fresh data. The status alone does not tell: a proxy in front of the
// server may answer 200 with its login page, which would replace #live with nothing, or 404 while the server is away.
function failureOf(ctx) {
  const { status } = ctx.response;
  const page = new DOMParser().parseFromString(ctx.text, "text/html");
  if (status === 200 && page.getElementById("live")) return null;

  const mistake = page.getElementById("filter-error")?.textContent;
  if (mistake) return { reason: mistake, isMistake: true, inputID: page.querySelector("[aria-invalid]")?.id };

  const detail = page.getElementById("error-detail");
  if (!detail) return { reason: `The answer (HTTP ${status}) is not a page of egressfleet.` };
  return { reason: detail.textContent, isGone: status === 404 && "kind" in byID("live").dataset };
}

function isFilter(ctx) {
  return ctx.sourceElement.matches("form");
}

// recordFailure keeps a filter's error beside its form, because a mistyped filter says nothing about the data.
function recordFailure(ctx, found) {
  if (isFilter(ctx)) {
    isFilterWaiting = !found.isMistake;
    showFilterError(found.isMistake ? found.reason : `The filter was not applied. ${found.reason}`, found.inputID);
  } else if (!failure?.isGone) { // an outage must not bring a deleted object back
    failure = found;
  }
}

// showFilterError marks the input that is at fault, if there is one.
function showFilterError(text, inputID) {
  setText("filter-error", text);
  for (const input of byID("filter").querySelectorAll("input")) {
    input.ariaInvalid = input.id === inputID ? "true" : null;
  }
}

function tick() {
  const isOverdue = Date.now() - loadedAt > overdueMs;
  if (isOverdue && catchUpAt === null) {
    catchUpAt = Date.now();
    htmx.trigger(byID("live"), "overdue");
  }
  render();
}

// currentNotice returns null while the data is current.
function currentNotice() {
  const live = byID("live");
  if (!live.hasAttribute("hx-get")) {
    return { state: "paused", heading: "Updates are paused", reason: "" };
  }
  if (failure?.isGone) {
    const reason = `This ${live.dataset.kind} no longer exists. It will appear here if it is created again.`;
    return { state: "gone", heading: "Gone", reason };
  }

  if (failure?.isSilent && hasSeenRun) {
    return endOfRunNotice();
  }

  const outOfDate = (reason) => ({ state: "failing", heading: "Out of date", reason });
  if (failure) {
    return outOfDate(failure.reason);
  }
  if (catchUpAt !== null && Date.now() - catchUpAt >= catchUpMs) {
    return outOfDate("The server has not answered yet.");
  }
  if (live.dataset.staleSeconds) {
    return outOfDate("The server cannot read the list of proxies from Temporal.");
  }
  return null;
}

// endOfRunNotice is for a server that has fallen silent during or after a run. A run that has started the fleet stops
// it too, so that is the usual end of this page. But a crash or a lost connection looks the same from here, and only
// data without the run proves that it is over.
function endOfRunNotice() {
  const heading = hasRun() ? "The run has probably ended" : "The run has ended";
  const reason = "The server does not answer, as when a run has stopped its fleet. These figures are not final; " +
    '"egressfleet status" in the fleet folder has the result.';
  return { state: "ended", heading, reason };
}

function hasRun() {
  return "run" in byID("live").dataset;
}

function render() {
  hasSeenRun ||= hasRun();
  document.documentElement.toggleAttribute("data-run-ended", hasSeenRun && !hasRun());

  const notice = currentNotice();
  if (!notice) {
    delete document.documentElement.dataset.stale;
    document.title = title;
    for (const id of ["stale-heading", "stale-reason", "stale-age"]) setText(id, "");
    return;
  }

  const secondsOnServer = Number(byID("live").dataset.staleSeconds ?? 0);
  const age = formatDuration(secondsOnServer + (Date.now() - loadedAt) / 1000);
  document.documentElement.dataset.stale = notice.state;
  document.title = `${notice.heading} · ${title}`;
  setText("stale-heading", `${notice.heading}.`);
  setText("stale-reason", notice.reason);
  setText("stale-age", notice.state === "gone" ? `Last seen ${age} ago.` : `Last updated ${age} ago.`);
}

// setText leaves an unchanged text alone, because a screen reader would announce it again.
function setText(id, text) {
  const element = byID(id);
  if (element.textContent !== text) element.textContent = text;
}

// formatDuration matches the Go function of that name.
function formatDuration(seconds) {
  for (const [size, unit] of [[86400, "d"], [3600, "h"], [60, "min"]]) {
    if (seconds >= size) return `${Math.floor(seconds / size)} ${unit}`;
  }
  return `${Math.max(1, Math.floor(seconds))} s`;
}
