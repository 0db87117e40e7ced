import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import hooks from "eslint-plugin-react-hooks";
import ts from "typescript-eslint";

// Users' text stays text: nothing here may parse a string as HTML.
const sinks = "/^(innerHTML|outerHTML|insertAdjacentHTML|dangerouslySetInnerHTML|srcdoc|setHTMLUnsafe|" +
  "parseHTMLUnsafe|createContextualFragment|DOMParser|ansiToHtml)$/i";
const message = "This parses text as HTML. Render elements instead.";
const html = [`:matches(Identifier, JSXIdentifier)[name=${sinks}]`, `Literal[value=${sinks}]`].map((selector) => ({ selector, message }));

// What is written for people may be reworded, and may quote anything.
const isProse = (at) => `:matches(${["name", "property.name"].map((name) => `[${at}.${name}=/^(message|what|do|advice|story|detail)$/]`)})`;
const wording = [
  `MemberExpression[property.name=/^(includes|startsWith|endsWith|match|matchAll|search|indexOf)$/]${isProse("object")}`,
  `CallExpression[callee.property.name=/^(test|exec)$/]${isProse("arguments.0")}`,
  `BinaryExpression[operator=/==/][right.raw=/^"[A-Z]/]:matches([left.name=text], [left.property.name=text], ${isProse("left")})`,
].map((selector) => ({ selector, message: "This decides by the words of a message. Use a field or a reason." }));

export default defineConfig(
  { ignores: ["dist", "bundle", "eslint.config.js"] },
  js.configs.recommended,
  ts.configs.strictTypeChecked,
  {
    languageOptions: { parserOptions: { project: true } },
    linterOptions: { reportUnusedDisableDirectives: "error" },
    rules: {
      eqeqeq: ["error", "smart"],
      "no-eval": "error",
      "no-script-url": "error",
      "no-restricted-syntax": ["error", ...html],
      "no-restricted-properties": ["error", { object: "document", property: "write", message }],
      // `void signal.value` subscribes to a signal.
      "@typescript-eslint/no-meaningless-void-operator": "off",
      // An event handler such as `() => set(x)` is plain enough, and may be async.
      "@typescript-eslint/no-confusing-void-expression": "off",
      "@typescript-eslint/no-misused-promises": ["error", { checksVoidReturn: { attributes: false } }],
      "@typescript-eslint/no-unused-vars": ["error", { argsIgnorePattern: "^_", ignoreRestSiblings: true }],
      "@typescript-eslint/restrict-template-expressions": [
        "error", { allowNumber: true, allowAny: false, allowBoolean: false, allowNullish: false, allowRegExp: false },
      ],
    },
  },
  {
    files: ["src/**"],
    plugins: { "react-hooks": hooks },
    rules: {
      "react-hooks/rules-of-hooks": "error",
      "react-hooks/exhaustive-deps": "error",
    },
  },
  {
    files: ["src/**"],
    ignores: ["src/editor/decoding.ts", "src/pages/signin/index.tsx"], // they read Kubernetes' messages, which have no type
    rules: { "no-restricted-syntax": ["error", ...html, ...wording] },
  },
  // Tests write objects with only the fields that matter, and pass them as `never`.
  { files: ["src/**/*.test.ts"], rules: { "@typescript-eslint/no-unsafe-never": "off" } },
  // Playwright reads which fixtures a function needs from its first parameter, which may be {}.
  { files: ["walks/**"], rules: { "no-empty-pattern": ["error", { allowObjectPatternsAsParameters: true }] } },
);
