#include "actors/multi_writer/salvage.hpp"

#include "actors/multi_writer/notes.hpp"
#include "runtime/log/damage.hpp"
#include "runtime/ports/whole_file.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace us::multi_writer {

namespace {

using namespace std::chrono_literals;

constexpr const char* mark = "read";   ///< a file in the directory of a log that is done with
constexpr duration pause = 1ms;        ///< for others, after each limits::piece_bytes
constexpr duration again_after = 10s;  ///< the loss journal could not be written

/// Of entries that are not covered: f(entry). Nothing is known of what they had seen.
template <class F>
void each_unknown(std::string_view bundle, const crdt::version_vector& known, F&& f) {
  crdt::entry_batch_reader reader{bundle};
  crdt::entry next;
  for (auto more = reader.next(next); more && *more; more = reader.next(next))
    if (!known.covers(next.id)) f(next);
}

/// The bundles in a file of that log with entries that are not covered; nullopt: no such file, or
/// the log was read before.
result<std::optional<std::deque<entry_bytes>>> unknown_in(disk& where, const std::string& log,
                                                          std::size_t file,
                                                          const crdt::version_vector& known) {
  auto names = where.list(log);
  if (!names) return names.error();
  const std::optional<std::deque<entry_bytes>> nothing;
  if (std::ranges::find(*names, mark) != names->end()) return nothing;
  auto read = readable_entries(where, log, file);
  if (!read) return read.error();
  if (!*read) return nothing;
  std::deque<entry_bytes> found;
  for (auto& each : **read) {
    bool any = false;
    if (record_type_of(*each) == log_record_type::bundle)
      each_unknown(*each, known, [&](const crdt::entry&) { any = true; });
    if (any) found.push_back(std::move(each));
  }
  return std::optional{std::move(found)};
}

}  // namespace

void salvage::tick() {
  if (phase_ == phase::reading || phase_ == phase::over || !store_.begun()) return;
  if (self_.now() < again_at_) return;
  last_ = all_are_here();
  if (phase_ == phase::waiting && !last_) return;
  phase_ = phase::reading;
  left_ = 0;
  read(0);
}

/// Every leader takes requests, and this one has what they have.
bool salvage::all_are_here() const {
  const auto all = others_.all_have();
  return all && std::ranges::all_of(*all, [&](const auto& each) {
           return store_.records().applied().covers(each);
         });
}

void salvage::read(std::size_t file) {
  self_.run_job(
      lane::bulk,
      [disk = self_.node().ports.disk, log = group_.directory + ".damaged", file,
       known = store_.records().applied()] { return unknown_in(*disk, log, file, known); },
      [this, file](result<std::optional<std::deque<entry_bytes>>> found) {
        if (!found)
          self_.node().ports.log->write(severity::error, "damaged_log_not_read",
                                        {{"service", group_.name()}, {"why", found.error().text}});
        if (!found || !*found) return end(found && file > 0);
        found_ = std::move(**found);
        resume(file);
      });
}

void salvage::resume(std::size_t file) {
  for (std::size_t bytes = 0; !found_.empty() && bytes < group_.limits.chunk_bytes;) {
    if (store_.log().full()) break;
    bytes += (*found_.front()).size();
    take(found_.front());
    found_.pop_front();
  }
  if (!found_.empty())
    return self_.after(store_.log().full() ? 1s : pause, [this, file] { resume(file); });
  calls_.note([this, file](bool done) {
    if (done) return read(file + 1);
    phase_ = phase::unread;
    again_at_ = self_.now() + again_after;
  });
}

void salvage::take(const entry_bytes& bundle) {
  const auto before = store_.records().applied();
  if (!group_.strict) {
    std::vector<crdt::conflict> met;
    (void)store_.take(bundle, met);
    for (const auto& each : met) calls_.conflict(each);
  }
  const auto& now = store_.records().applied();
  each_unknown(*bundle, before, [&](const crdt::entry& each) {
    if (now.covers(each.id)) {
      ++returned_;
      return;
    }
    const auto request = read_notes(each.metadata);
    if (!request || (request->reply && !request->reply->alone)) return;
    ++left_;
    if (last_) calls_.lost(each);
  });
}

/// `any`: there was something to read.
void salvage::end(bool any) {
  phase_ = left_ > 0 && !last_ ? phase::waiting : phase::over;
  if (!any || phase_ == phase::waiting) return;
  if (returned_ + left_ > 0)
    self_.node().ports.log->write(
        severity::event, self_.node().name + ": of what only the damaged log of " + group_.name() +
                             " had, " + std::to_string(returned_) + " writes are back, and " +
                             std::to_string(left_) +
                             " that could not be put back are in the loss journal");
  self_.run_job(
      lane::bulk,
      [disk = self_.node().ports.disk, log = group_.directory + ".damaged"] {
        return replace_file(*disk, log + "/" + mark, "What this log had was given back.\n");
      },
      [](const status&) {});  // otherwise it is read again after the next start
}

}  // namespace us::multi_writer
