// Starts the API reference at /docs. The page must load the library `Scalar` first.
declare const Scalar: { createApiReference(selector: string, settings: object): void };

/** Requests go to the server of this page: a node, an app that embeds one, or `paxmesh dev`. */
const base = new URL('.', location.href).href.replace(/\/$/, '');

Scalar.createApiReference('#app', {
  url: `${base}/openapi.yaml`,
  servers: [{ url: base, description: 'Any node can handle any request' }],
  authentication: {
    preferredSecurityScheme: 'bearer',
    // The dashboard stores the token that was entered in this tab.
    securitySchemes: { bearer: { token: sessionStorage.getItem('paxmesh-token') ?? '' } },
  },
  defaultHttpClient: { targetKey: 'shell', clientKey: 'curl' },
  // These settings turn off everything that loads from other servers or links to them.
  telemetry: false,
  withDefaultFonts: false,
  showDeveloperTools: 'never',
  hideClientButton: true,
  agent: { disabled: true },
  mcp: { disabled: true },
  customCss: `
    @font-face { font-family: Inter; src: url('${base}/docs/inter.woff2') format('woff2'); font-weight: 100 900; }
    :root { --scalar-font: Inter, system-ui, sans-serif; }
    .light-mode { --scalar-color-accent: #5151cd; --scalar-background-2: #f6f6f7; }
    .dark-mode { --scalar-color-accent: #9a9af5; --scalar-background-1: #101113; --scalar-background-2: #18191c; }
  `,
});
