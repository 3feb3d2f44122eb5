// Helps the forms, which also work without it.

// The server takes a repeated submit as one. But if it answers quickly, the second click of a double click lands on the
// next page, where another button may have taken the place of the first: Resume after Hold, or the next row's Lift.
document.addEventListener("click", (event) => {
  const isRepeat = event.detail > 1;
  if (isRepeat && event.target.closest("form button, a.button")) event.preventDefault();
});

// The parameter "done" asks for the notice of an action. A reload, a bookmark or a shared link must not repeat that.
{
  const address = new URL(location.href);
  if (address.searchParams.has("done")) {
    address.searchParams.delete("done");
    history.replaceState(history.state, "", address);
  }
}

// "Fill in" and a rejected form are answers to a POST, to which the browser could not go back.
if (["/pools/fill", "/pools/new"].includes(location.pathname)) {
  history.replaceState(history.state, "", "/pools/new" + location.search);
}

// A refresh leaves the forms alone, so that it keeps what was typed. This copies the parts that the user has not touched.
document.addEventListener("htmx:after:swap", ({ detail: { ctx } }) => {
  const page = new DOMParser().parseFromString(ctx.text, "text/html");
  const follow = (selector, update) => {
    for (const element of document.querySelectorAll(selector)) {
      const fresh = page.getElementById(element.id);
      if (fresh) update(element, fresh);
    }
  };
  follow("#forms input[id]", followValue);
  follow("#filter select", followOptions);
  follow("#filter", (form, fresh) => { form.hidden = fresh.hidden; });
});

function followValue(input, fresh) {
  if (input.defaultValue === fresh.defaultValue) return;
  const isEdited = input.value !== input.defaultValue;
  const typed = input.value;
  input.defaultValue = fresh.defaultValue;
  input.value = isEdited ? typed : fresh.defaultValue;
}

// followOptions keeps the user's choice, also if it is no longer offered. It leaves an unchanged list alone, because
// the list may be open.
function followOptions(select, fresh) {
  const chosen = select.value;
  const valuesOf = (options) => options.map((option) => option.value);
  const options = [...fresh.options];
  if (!valuesOf(options).includes(chosen)) options.push(new Option(chosen, chosen));
  if (valuesOf(options).join("\n") === valuesOf([...select.options]).join("\n")) return;
  select.replaceChildren(...options);
  select.value = chosen;
}
