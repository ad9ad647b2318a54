// Keeps pages live, drives searches, sends forms, and handles keys. The server makes all HTML.

const $ = (selector) => document.querySelector(selector);
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const count = (number) => number.toLocaleString("en");
const GONE = "The console does not answer: start `barnabas console` again, and open its new URL.";

async function request(url, options) {
  const response = await fetch(url, options).catch(() => Promise.reject(new Error(GONE)));
  if (!response.ok) throw new Error(await response.text(), { cause: response.status });
  return response;
}

// --- Live parts ---

function renew(old, fresh) {
  const selection = getSelection();
  if (old.innerHTML === fresh.innerHTML || (!selection.isCollapsed && selection.containsNode(old, true))) return;
  const focused = [...old.querySelectorAll("a")].indexOf(document.activeElement);
  old.replaceChildren(...fresh.childNodes);
  old.querySelectorAll("a")[focused]?.focus({ preventScroll: true });
}

async function keepLive() {
  const url = $("main [data-live], #error") ? location.href : "state";
  for (;;) {
    await pause(1000);
    if (document.hidden) continue;
    const text = await fetch(url).then((response) => response.text()).catch(() => "");
    const page = new DOMParser().parseFromString(text, "text/html");
    const [banner, error] = [page.querySelector("#trouble"), page.querySelector("#error p")];
    if (banner && !error && $("#error")) return location.reload();
    for (const fresh of page.querySelectorAll("[data-live]")) renew(document.getElementById(fresh.id), fresh);
    if (!banner) $("#trouble").textContent = GONE;
    else if (error && !$("#error") && !$("#trouble").textContent) $("#trouble").textContent = error.textContent;
  }
}

// --- Records ---

function browse() {
  const PAGE = 50, TAIL_ROWS = 500;
  const [list, status, progress] = [$("#records"), $("#status"), $("progress")];
  let search = "", stopped = false, tailing = false, busy = false;

  async function slice(fields) {
    const answer = await (await request(`slice${location.search}&${new URLSearchParams(fields)}`)).json();
    $("#notes").textContent = answer.notes.join(" ");
    return answer;
  }

  function show(answer, found) {
    const read = answer.total - answer.unread;
    progress.value = read / (answer.total || 1);
    status.textContent = `${found} · searched ${count(read)} of ${count(answer.total)} offsets`;
  }

  async function waitForCluster(error) {
    if (error.cause !== 503) throw error;
    status.textContent = "Waiting for the cluster…";
    await pause(500);
    return true;
  }

  // Runs `step` until it returns false, the user stops it, or it fails.
  async function run(step) {
    $("#more").disabled = $("#export").disabled = busy = true;
    stopped = false;
    try {
      while (await step().catch(waitForCluster)) {
        if (stopped) return status.append(" · stopped");
        progress.hidden = $("#stop").hidden = false;
      }
    } catch (error) {
      $("#notes").textContent = error.message;
      status.textContent = "The records could not be read.";
    } finally {
      $("#more").disabled = $("#export").disabled = busy = false;
      progress.hidden = $("#stop").hidden = true;
    }
  }

  function older() {
    let missing = PAGE;
    return run(async () => {
      const answer = await slice({ search, way: "older", count: missing });
      search = answer.search;
      missing -= answer.found;
      list.insertAdjacentHTML("beforeend", answer.html);
      const rows = list.children.length;
      show(answer, `${rows ? count(rows) : "No"} record${rows === 1 ? "" : "s"}`);
      $("#more").hidden = !answer.more;
      return answer.more && missing > 0;
    });
  }

  function exportAll() {
    const parts = [];
    let name = "", found = 0;
    return run(async () => {
      const answer = await slice({ search: name, way: "export" });
      name = answer.search;
      found += answer.found;
      parts.push(new Blob([answer.text]));
      show(answer, `${answer.unread ? "Exporting" : "Exported"} ${count(found)} records`);
      if (answer.unread) return true;
      const href = URL.createObjectURL(new Blob(parts));
      Object.assign(document.createElement("a"), { href, download: `${$("[name=topic]").value}.jsonl` }).click();
      setTimeout(() => URL.revokeObjectURL(href), 60_000);
    });
  }

  async function tail() {
    let arrived = 0;
    for (; ; await pause(500)) {
      if (!tailing || !search || busy) continue;
      try {
        const answer = await slice({ search, way: "newer" });
        arrived += answer.found;
        const gap = answer.found > PAGE ? `<p class="gap">${count(answer.found - PAGE)} records are not shown</p>` : "";
        list.insertAdjacentHTML("afterbegin", answer.html + gap);
        while (answer.found && list.children.length > TAIL_ROWS) {
          list.lastElementChild.remove();
          $("#more").hidden = true; // they would not follow the last row
        }
        status.textContent = `Live · ${count(arrived)} new`;
      } catch (error) {
        $("#notes").textContent = error.message;
      }
    }
  }

  function setTail(on) {
    const url = new URL(location);
    on ? url.searchParams.set("tail", 1) : url.searchParams.delete("tail");
    history.replaceState(null, "", url);
    $("#tail").ariaPressed = tailing = on;
  }

  $("#more").onclick = older;
  $("#export").onclick = exportAll;
  $("#stop").onclick = () => (stopped = true);
  $("#tail").onclick = () => setTail(!tailing);
  setTail(new URLSearchParams(location.search).has("tail"));
  older().then(tail);
}

// --- Forms and keys ---

document.addEventListener("submit", async (event) => {
  const form = event.target;
  event.preventDefault();
  const fields = new URLSearchParams([...new FormData(form)].filter(([, value]) => value));
  if (form.method !== "post") return location.assign(`${location.pathname}?${fields}`);
  const button = form.querySelector("button");
  button.disabled = true; // a second click must not send a second record
  try {
    location.assign(await (await request(form.action, { method: "POST", body: fields })).text());
  } catch (error) {
    form.querySelector("output").textContent = error.message;
  }
  button.disabled = false;
});

document.addEventListener("keydown", (event) => {
  if (event.key === "Escape") return document.activeElement.blur();
  if (event.ctrlKey || event.metaKey || event.altKey || event.target.matches("input, textarea, select")) return;
  const step = { j: 1, k: -1 }[event.key];
  if (step) {
    const rows = [...document.querySelectorAll("summary.row, tbody tr > :first-child a")];
    rows[Math.max(0, rows.indexOf(document.activeElement) + step)]?.focus();
  } else if (event.key === "/") {
    event.preventDefault();
    $("[type=search]")?.focus();
  } else if (/^[1-4]$/.test(event.key)) {
    $(`header nav a:nth-child(${event.key})`).click();
  }
});

keepLive();
if ($("#records")) browse();
