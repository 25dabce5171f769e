/**
 * Returns the path of a file of the bundle, in this page's version. An import of such a path stays
 * outside the importing script's own bundle.
 * @param {string} name
 */
export const locateAsset = (name) => `${document.documentElement.dataset.assets}/${name}`;
