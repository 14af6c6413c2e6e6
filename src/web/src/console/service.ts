// The kind of service that serves the page. The node writes it into the HTML, so it is known before any request.

/** Whether the service has the metadata's routes. Any other service has only those below `/cluster`. */
export const HAS_METADATA: boolean = document.getElementById("page")!.dataset.views !== "cluster";

/** The path under which the node has its routes, such as `/locks`. The page is at that path. Empty without a prefix. */
export const PREFIX: string = location.pathname.replace(/\/+$/, "");
