// Names the supported versions of Node.js if this is none of them. The syntax is old, so that every version can print that.
// Some commands work on other versions, so the script fails only with --required, or if Synod could not even load.
var major = Number(process.versions.node.split('.')[0]);
var minor = Number(process.versions.node.split('.')[1]);
var isSupported = (major === 20 && minor >= 19) || (major === 22 && minor >= 12) || major > 22;

module.exports = { isSupported: isSupported };

if (require.main === module && !isSupported) {
  var canLoad = typeof require('zlib').crc32 === 'function';
  var continues = canLoad && process.argv[2] !== '--required';
  console.error(
    'Synod needs Node.js 22.12 or later, or 20.19 or a later 20.x, and this is ' +
      process.versions.node +
      (continues ? ', so some commands will fail.' : '.'),
  );
  process.exitCode = continues ? 0 : 1;
}
