// Runs a callback that uses localStorage or sessionStorage. Returns null if storage is blocked, full or unreadable.
portal.withStorage = (callback) => {
  try {
    return callback();
  } catch {
    return null;
  }
};
