/** The live seat map. A click holds a free seat, and a second click books it. */
export const PAGE = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Seats</title>
<style>
  body { font-family: system-ui; max-width: 40rem; margin: 2rem auto; padding: 0 1rem }
  #map { display: grid; grid-template-columns: repeat(auto-fill, minmax(3.5rem, 1fr)); gap: 0.3rem }
  button { padding: 0.6rem 0; border: 0; border-radius: 0.3rem; background: #cde8d0; color: #111 }
  .held { background: #f6d776 }
  .booked { background: #444; color: #fff }
</style>
<h1>Seats</h1>
<label>Your name <input id="customer" value="ada"></label>
<p id="message" role="status">Click a seat to hold it, and again to book it.</p>
<div id="map"></div>
<script type="module">
  const codes = new Map();
  const element = (id) => document.getElementById(id);

  async function choose(id, status) {
    const isMine = status === "held" && codes.has(id);
    const query = new URLSearchParams(isMine ? { id, code: codes.get(id) } : { id, customer: element("customer").value });
    const response = await fetch((isMine ? "/book?" : "/hold?") + query, { method: "POST" });
    if (response.ok) codes.set(id, await response.json());
    element("message").textContent = response.ok ? id + (isMine ? " is booked." : " is held for you.") : await response.text();
  }

  new EventSource("/map").onmessage = ({ data }) => {
    const button = ([id, status]) =>
      Object.assign(document.createElement("button"), { textContent: id, title: status, className: status, onclick: () => choose(id, status) });
    element("map").replaceChildren(...JSON.parse(data).map(button));
  };
</script>
</html>
`;
