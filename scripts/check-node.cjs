// Fails on a version of Node.js that is too old. The syntax is old too, so that every version can print the reason.
var needed = require('../package.json').engines.node.replace('>=', '');

if (parseInt(process.versions.node, 10) < Number(needed)) {
  console.error('Synod needs Node.js ' + needed + ' or later, and this is ' + process.versions.node + '.');
  process.exitCode = 1;
}
