// Uploads an invoice, repeats that if the connection breaks, and then reuses the key for another
// invoice. It reports what it could read. The script runs in Node and in a browser.
async function main(gateway, report) {
  async function upload(cents) {
    const body = new FormData();
    body.append("invoice", new Blob([cents]), "invoice.txt");
    return fetch(gateway, { method: "POST", body, credentials: "include", headers: { "Idempotency-Key": "k" } });
  }

  let seen;
  try {
    const paid = await upload("500").catch(() => upload("500"));
    const reused = await upload("900");
    seen = [await paid.text(), paid.headers.get("Idempotency-Replayed"), (await reused.json()).code].join();
  } catch (error) {
    seen = String(error);
  }
  await fetch(report, { method: "POST", body: seen });
}
