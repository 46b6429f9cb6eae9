// Transactions: WATCH, and what EXEC has the service execute.
#include "apps/kv/commands/command_functions.hpp"

namespace kv {

namespace {

// Of what is at a key now: negative when nothing is, also when it has expired.
std::int64_t mark_of(us::records<Value>& records, std::string_view key) {
  const auto mark = static_cast<std::int64_t>(records.revision(key));
  auto& record = records[key];
  const bool lives =
      record.exists() && (expiry_of(record) == never || expiry_of(record) > records.now_ms());
  return lives ? mark : -mark;
}

}  // namespace

bool unchanged(us::records<Value>& records, capnp::List<Watched>::Reader watched) {
  for (auto each : watched)
    if (each.getMark() == 0 || each.getMark() != mark_of(records, as_text(each.getKey())))
      return false;
  return true;
}

void run::watch(call& c) {
  c.records.read_only();
  auto marks = c.reply.initArray(c.count() - 1);
  for (unsigned i = 1; i < c.count(); ++i)
    marks[i - 1].setInteger(mark_of(c.records, c.argument(i)));
}

}  // namespace kv
