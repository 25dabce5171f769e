// A script that imports a style sheet gets its text from the bundler.
declare module "*.css" {
  const text: string;
  export default text;
}
