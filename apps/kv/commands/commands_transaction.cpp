// Optimistic locking for transactions: the WATCH command, and the check of watched keys for EXEC.
#include "apps/kv/commands/command_functions.hpp"

namespace kv {

namespace {

// Returns the key's revision, negated if the key is absent or expired. Expiry therefore counts as a
// change.
std::int64_t revision_of(understudy::records<Value>& records, std::string_view key) {
  records.close();  // A request may watch many keys.
  const auto revision = static_cast<std::int64_t>(records.revision(key));
  auto& record = records[key];
  const bool is_live =
      record.exists() && (expiry_of(record) == no_expiry || expiry_of(record) > records.now_ms());
  return is_live ? revision : -revision;
}

}  // namespace

bool watched_keys_unchanged(understudy::records<Value>& records,
                            capnp::List<WatchedKey>::Reader watched) {
  for (auto each : watched)
    if (each.getRevision() == 0 ||
        each.getRevision() != revision_of(records, text_of(each.getKey())))
      return false;
  return true;
}

void run::watch(command_context& c) {
  c.records.read_only();
  auto revisions = c.reply.initArray(c.argument_count() - 1);
  for (unsigned i = 1; i < c.argument_count(); ++i)
    revisions[i - 1].setInteger(revision_of(c.records, c.argument(i)));
}

}  // namespace kv
