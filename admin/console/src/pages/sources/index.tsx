import "./sources.css";

export { Sources } from "./list";
export { SourcePage as Source } from "./source";
