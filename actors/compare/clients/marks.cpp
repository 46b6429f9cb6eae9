#include "actors/compare/clients/marks.hpp"

#include "runtime/versions/merge_plan.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

namespace us::compare {

namespace {

/// Marks are records of a kind of their own: see record_kinds.hpp.
constexpr const char* kind_name = "compare";

std::string marks_key(capnp::Data::Reader key) {
  return std::string{'\0'} + kind_name + '\0' + std::string{bytes_of(key)};
}

/// Notices whether a request changes anything.
class watched_records final : public record_view {
 public:
  explicit watched_records(record_view& all) : all_(all) {}

  bool changed() const { return changed_; }

  record_bytes get(std::string_view key) override { return all_.get(key); }
  std::vector<record_bytes> siblings(std::string_view key) override { return all_.siblings(key); }
  void put(std::string_view key, std::string value) override {
    changed_ = true;
    all_.put(key, std::move(value));
  }
  void overwrite(std::string_view key, std::string value) override {
    changed_ = true;
    all_.overwrite(key, std::move(value));
  }
  void erase(std::string_view key) override {
    changed_ = true;
    all_.erase(key);
  }
  void clear() override {
    changed_ = true;
    all_.clear();
  }
  std::uint64_t size() override { return all_.size(); }
  bool empty() override { return all_.empty(); }
  std::uint32_t scan(std::uint32_t from, scan_budget& budget, const record_callback& f) override {
    return all_.scan(from, budget, f);
  }
  std::int64_t now_ms() const override { return all_.now_ms(); }
  void read_only() override { all_.read_only(); }
  std::uint64_t revision(std::string_view key) override { return all_.revision(key); }
  partition_id partition() const override { return all_.partition(); }

 private:
  record_view& all_;
  bool changed_ = false;
};

/// `Marks`: the struct that they are kept in.
template <class Marks>
void execute(const us::service& inner, record_view& all, message::Marked::Reader request,
             message::MarkedReply::Builder reply) {
  record<Marks> marks{all, marks_key(request.getKey())};
  mark_set kept{marks.read().getMarks()};
  kept.write(reply.initMarks(kept.runs()));
  if (request.getType() == 0) return all.read_only();
  const auto* type = inner.find(request.getType());
  if (type == nullptr) throw rejected{"the service has no such request"};
  watched_records own{all};
  capnp::MallocMessageBuilder inner_reply;
  capnp::FlatArrayMessageReader body{as_words(bytes_of(request.getBody()))};
  type->run(own, body.getRoot<capnp::AnyPointer>(), inner_reply);
  const auto bytes = capnp::messageToFlatArray(inner_reply);
  reply.setBody(bytes.asBytes());
  reply.setChanged(own.changed());
  if (!own.changed() || request.getMark() == 0) return;
  kept.add(request.getMark());
  kept.write(marks.edit().initMarks(kept.runs()));
  marks.flush();
}

/// Whether of two writes that had not seen each other both have an effect.
bool merges(const us::service& inner) {
  return std::ranges::any_of(inner.kinds().all(), [](const record_kinds::kind& each) {
    const auto plan = crdt::merge_plan::from_schema(each.type);
    return each.merge || (plan && !(*plan).merged_fields.empty());
  });
}

template <class Marks>
us::service with_marks(const us::service& inner) {
  auto outer = inner;  // with its kinds of records, and how they merge
  outer.kind<Marks>(kind_name);
  outer.on_raw<message::Marked, message::MarkedReply>(
      [inner](record_view& all, message::Marked::Reader request,
              message::MarkedReply::Builder reply) { execute<Marks>(inner, all, request, reply); });
  return outer;
}

}  // namespace

mark_set::mark_set(capnp::List<message::MarkRun>::Reader runs) {
  for (const auto each : runs) runs_.push_back({each.getFirst(), each.getLast()});
}

void mark_set::add(std::uint64_t mark) {
  const auto before = std::ranges::find(runs_, mark - 1, &run::last);
  if (before != runs_.end() && !has(mark))
    before->last = mark;
  else
    runs_.push_back({mark, mark});
}

bool mark_set::has(std::uint64_t mark) const {
  return std::ranges::any_of(
      runs_, [&](const run& each) { return each.first <= mark && mark <= each.last; });
}

std::uint64_t mark_set::repeated() const {
  auto runs = runs_;
  std::ranges::sort(runs, {}, &run::first);
  std::uint64_t count = 0;
  std::uint64_t next = 0;  // no smaller one comes for the first time
  for (const auto& each : runs) {
    if (each.first < next) count += std::min(each.last + 1, next) - each.first;
    next = std::max(next, each.last + 1);
  }
  return count;
}

void mark_set::write(capnp::List<message::MarkRun>::Builder to) const {
  for (unsigned i = 0; i < to.size(); ++i) {
    to[i].setFirst(runs_[i].first);
    to[i].setLast(runs_[i].last);
  }
}

void write(const marked_request& from, message::Marked::Builder to) {
  to.setKey({reinterpret_cast<const kj::byte*>(from.key.data()), from.key.size()});
  to.setMark(from.mark);
  to.setType(from.type);
  to.setBody(from.body.asBytes());
}

us::service marked(const us::service& inner) {
  if (const auto mistake = inner.validate(); !mistake.empty()) throw std::invalid_argument{mistake};
  return merges(inner) ? with_marks<message::MergedMarks>(inner)
                       : with_marks<message::Marks>(inner);
}

}  // namespace us::compare
