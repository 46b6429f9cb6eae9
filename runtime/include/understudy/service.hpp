#pragma once
/// A service as its user writes it: handlers for typed requests over typed records. How
/// it stays available is not decided here but by configuration.
///
///   understudy::service s{"counter"};
///   s.on<Add, Total>([](Add::Reader add) { return add.getName(); },
///                    [](understudy::record<Total>& total, Add::Reader add, Total::Builder reply)
///                    {...});
///
/// Handlers run in one turn and need not be deterministic: what is replicated is the change. All
/// else of their node waits for them, its other partitions and clients too: one that takes 100 ms
/// is logged and counted. It costs the node no leadership, and is not executed again for taking
/// long, unless it takes longer than timing.work_max. A handler that throws changes nothing; its
/// request is rejected with the exception's text.
///
/// Only records last and are replicated. What a handler captures is gone with the node's process:
/// programs and simulated clusters take the function that makes the service, for each start anew.
///
/// A service may be configured to have partitions, each with a share of the keys. Then each of its
/// requests must say which records it touches: those about one record do, others by touches().

#include <understudy/record.hpp>

#include "runtime/service/handler_traits.hpp"
#include "runtime/service/key.hpp"
#include "runtime/service/key_set.hpp"
#include "runtime/service/record_kinds.hpp"

#include <capnp/any.h>
#include <capnp/schema.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <vector>

namespace understudy {

/// Throw from a handler to reject its request with this text.
struct rejected : std::runtime_error {
  using std::runtime_error::runtime_error;
};

/// One client's request that its node makes many of, each about a piece of the records: other
/// clients' requests are executed between them.
class paginator {
 public:
  virtual ~paginator() = default;
  /// Writes the next one to be sent. False: there is none, or none before an answer comes.
  virtual bool next_request(capnp::AnyPointer::Builder request) = 0;
  /// The reply to any that was sent. One that is not executed ends the series.
  virtual void on_reply(capnp::AnyPointer::Reader reply) = 0;
  /// The client's reply, as a Cap'n Proto stream message, when nothing is to be sent any more.
  virtual std::string final_reply() = 0;
};

class service {
 public:
  explicit service(std::string name) : name_(std::move(name)) {}

  const std::string& name() const { return name_; }

  /// Requests of type Request about one record: `key_of(Request::Reader)` names it (Text, Data or
  /// std::string; of several parts: key_of_parts()), `handler(record<T>&, Request::Reader,
  /// Reply::Builder)` reads and changes it. A service has one handler for a request.
  template <class Request, class Reply, class KeyOf, class Handler>
  service& on(KeyOf key_of, Handler handler) {
    using shape = detail::handler_traits<Handler>;
    constexpr bool is_valid = detail::check_key<KeyOf, Request>() &&
                              detail::check_signature<Handler>() &&
                              detail::check_record_handler<Handler, Request, Reply>();
    if constexpr (is_valid) {
      using record_type = typename shape::first;
      has_captures_ |= detail::has_captures<KeyOf> || detail::has_captures<Handler>;
      const auto text_of = [key_of](typename Request::Reader request) {
        return key_text(key_of(request));
      };
      on_view<Request, Reply, record_type>(
          [text_of, handler](record_view& view, auto request, auto reply) {
            record_type target{view, text_of(request)};
            handler(target, request, reply);
            target.flush();
          });
      declare_keys<Request>([text_of](typename Request::Reader request) {
        key_set accessed;
        accessed.keys.push_back(text_of(request));
        return accessed;
      });
    }
    return *this;
  }

  /// Requests about any records: `handler(records<T>&, Request::Reader, Reply::Builder)`. Or about
  /// none, in a service whose state is kept elsewhere: `handler(Request::Reader, Reply::Builder)`.
  template <class Request, class Reply, class Handler>
  service& on(Handler handler) {
    using shape = detail::handler_traits<Handler>;
    if constexpr (detail::check_signature<Handler>()) {
      has_captures_ |= detail::has_captures<Handler>;
      using first = typename shape::first;
      if constexpr (std::is_same_v<first, typename Request::Reader>)
        add<Request, Reply>(
            [handler](record_view&, auto request, auto reply) { handler(request, reply); });
      else if constexpr (detail::check_records_handler<Handler, Request, Reply>())
        on_view<Request, Reply, first>([handler](record_view& view, auto request, auto reply) {
          first record_set{view};
          handler(record_set, request, reply);
          record_set.flush();
        });
    }
    return *this;
  }

  /// Requests that are executed on the bytes behind the records, by `run(record_view&,
  /// Request::Reader, Reply::Builder)`: of a service that stands around another one.
  template <class Request, class Reply, class Run>
  service& on_raw(Run run) {
    has_captures_ |= detail::has_captures<Run>;
    return add<Request, Reply>(run);
  }

  /// The records of type T have keys of their own: under one text there may be one of them and one
  /// of another kind. Of all kinds that a service keeps one may do without. The name is part of
  /// what is stored: it never changes.
  template <class T>
  service& kind(std::string name) {
    kinds_->set_name(capnp::Schema::from<T>(), std::move(name));
    return *this;
  }

  /// Where several replicas write: makes one record of type T of all versions that were written
  /// without knowing of each other, by `merge(const std::vector<T::Reader>&, T::Builder)`, the
  /// newest first. Run whenever such a record is read, so it must give the same for the same
  /// versions. Without it handlers are shown the newest, or what messages/merge.capnp declares.
  template <class T, class Merge>
  service& merge(Merge merge) {
    kinds_->set_merge(capnp::Schema::from<T>(),
                      [merge](const std::vector<std::string_view>& siblings) {
                        std::vector<std::unique_ptr<capnp::FlatArrayMessageReader>> messages;
                        std::vector<typename T::Reader> readers;
                        for (const auto bytes : siblings) {
                          messages.push_back(std::make_unique<capnp::FlatArrayMessageReader>(
                              as_words(bytes), record_reader_options()));
                          readers.push_back(messages.back()->template getRoot<T>());
                        }
                        capnp::MallocMessageBuilder merged;
                        merge(readers, merged.initRoot<T>());
                        return to_bytes(merged);
                      });
    return *this;
  }

  /// Of the requests added last, which are of type Request: what one touches, by
  /// `what(Request::Reader)`, which returns a understudy::touched. Its handler touches nothing
  /// else.
  template <class Request, class KeysOf>
  service& declare_keys(KeysOf keys_of) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"touches() follows on() of the same request"};
    requests_.back().keys_of = [keys_of](capnp::AnyPointer::Reader request) {
      return keys_of(request.getAs<Request>());
    };
    return *this;
  }
  /// Records whose keys have the same part lie in the same partition.
  service& partition_by(partition_key_function partition_key) {
    partition_key_ = partition_key;
    return *this;
  }
  /// Of the requests added last, which are of type Request: what HTTP's clients ask is made many of
  /// by `begin(Request::Reader, partitions)`, which returns a std::unique_ptr<request_series> of
  /// requests of that type, or null for one that is executed as it is.
  template <class Request, class MakePaginator>
  service& paginate(MakePaginator make_paginator) {
    if (requests_.empty() || requests_.back().id != capnp::typeId<Request>())
      throw std::logic_error{"in_series() follows on() of the same request"};
    requests_.back().make_paginator = [make_paginator](capnp::AnyPointer::Reader request,
                                                       std::uint32_t partitions) {
      return make_paginator(request.getAs<Request>(), partitions);
    };
    return *this;
  }
  /// Of the requests added last: executing one twice, here or on two nodes, does no more than
  /// once. So it may be sent anew to another node while its outcome is not known.
  service& idempotent() {
    if (requests_.empty()) throw std::logic_error{"idempotent() follows on()"};
    requests_.back().idempotent = true;
    return *this;
  }
  /// Upkeep that the executing replica runs every `interval`: `handler(records<T>&)`. When it
  /// throws, or changes more than one request may, nothing of it is kept. Requests wait while it
  /// runs, so it takes a piece of its work at a time (records::walk) and may return true: there is
  /// more to do now. Then it runs again in milliseconds, after the requests that came meanwhile.
  template <class Handler>
  service& every(std::chrono::milliseconds interval, Handler handler) {
    if constexpr (detail::check_signature<Handler>()) {
      has_captures_ |= detail::has_captures<Handler>;
      using records_type = typename detail::handler_traits<Handler>::first;
      using type = typename records_type::type;
      kinds_->mark_used(capnp::Schema::from<type>());
      periodic_tasks_.push_back(
          {interval,
           [handler, kinds = kinds_](record_view& view) {
             bool has_more = false;
             kinds->with_view(view, capnp::typeId<type>(), [&](record_view& kind_records) {
               records_type record_set{kind_records};
               if constexpr (std::is_same_v<decltype(handler(record_set)), bool>)
                 has_more = handler(record_set);
               else
                 handler(record_set);
               record_set.flush();
             });
             return has_more;
           },
           intern_label("upkeep")});
    }
    return *this;
  }

  struct request_type {
    std::uint64_t id;
    capnp::StructSchema request;  ///< for calls in JSON
    capnp::StructSchema reply;
    /// Executes one request. Throws what the handler throws.
    std::function<void(record_view&, capnp::AnyPointer::Reader, capnp::MessageBuilder& reply)> run;
    bool idempotent = false;
    /// Which records one reads or writes, before it runs. Null: it does not say.
    std::function<key_set(capnp::AnyPointer::Reader)> keys_of = {};
    /// Null, or returns null: it is executed as it is.
    std::function<std::unique_ptr<paginator>(capnp::AnyPointer::Reader, std::uint32_t partitions)>
        make_paginator = {};
    const char* label = "";  ///< "Add of counter"; stays for ever
  };
  struct periodic_task {
    std::chrono::milliseconds interval;
    std::function<bool(record_view&)> run;  ///< true: there is more to do now
    const char* label = "";                 ///< "upkeep of counter"; stays for ever

    /// Until it runs again.
    std::chrono::milliseconds next_delay(bool has_more) const {
      return has_more ? std::min(interval, std::chrono::milliseconds{2}) : interval;
    }
  };

  /// Null when the service has no handler for this capnp type id.
  const request_type* find(std::uint64_t type) const;
  /// By the request's unqualified schema name, for calls in JSON.
  const request_type* find(std::string_view name) const;
  const std::vector<request_type>& requests() const { return requests_; }
  /// The first that does not say what it touches: such a service has no partitions. Null: none.
  const request_type* first_unroutable() const;
  /// Where a request belongs; refused when the service has none such, or it does not say.
  request_route route(std::uint64_t type, capnp::AnyPointer::Reader request,
                      std::uint32_t partitions) const;
  const std::vector<periodic_task>& periodic_tasks() const { return periodic_tasks_; }
  const record_kinds& kinds() const { return *kinds_; }
  /// What would go wrong later, for its author: a program with such a service does not start.
  /// Empty: nothing.
  std::string validate() const;
  /// Whether handlers have captured something, which may change beside the records.
  bool has_captures() const { return has_captures_; }

 private:
  static std::string key_text(capnp::Text::Reader text) { return {text.begin(), text.size()}; }
  static std::string key_text(capnp::Data::Reader data) {
    return {reinterpret_cast<const char*>(data.begin()), data.size()};
  }
  static std::string key_text(std::string text) { return text; }

  /// `run` has the records of the kind that Records (a record or records) are of.
  template <class Request, class Reply, class Records, class Run>
  service& on_view(Run run) {
    using type = typename Records::type;
    kinds_->mark_used(capnp::Schema::from<type>());
    return add<Request, Reply>([run, kinds = kinds_](record_view& view, auto request, auto reply) {
      kinds->with_view(view, capnp::typeId<type>(),
                       [&](record_view& kind_records) { run(kind_records, request, reply); });
    });
  }

  template <class Request, class Reply, class Run>
  service& add(Run run) {
    requests_.push_back(
        {capnp::typeId<Request>(), capnp::Schema::from<Request>(), capnp::Schema::from<Reply>(),
         [run](record_view& view, capnp::AnyPointer::Reader request, capnp::MessageBuilder& reply) {
           run(view, request.getAs<Request>(), reply.initRoot<Reply>());
         }});
    requests_.back().label = intern_label(requests_.back().request.getShortDisplayName().cStr());
    return *this;
  }
  const char* intern_label(const std::string& subject) const;

  std::string name_;
  std::vector<request_type> requests_;
  std::vector<periodic_task> periodic_tasks_;
  partition_key_function partition_key_ = nullptr;
  bool has_captures_ = false;
  std::shared_ptr<record_kinds> kinds_ = std::make_shared<record_kinds>();  ///< the handlers' too
};

/// How many partitions a service has, and which executes a request: what its clients need to know.
struct partitioning {
  std::uint32_t count = 1;
  std::function<request_route(std::uint64_t type, capnp::AnyPointer::Reader)> route = {};
  /// Null when it is executed as it is.
  std::function<std::unique_ptr<paginator>(std::uint64_t type, capnp::AnyPointer::Reader)>
      make_paginator = {};
};
partitioning make_partitioning(const service& target, std::uint32_t partitions);

/// What a request touches that every partition executes: `merge(const std::vector<Reply::Reader>&,
/// Reply::Builder)` makes one reply of theirs, by the partition's index.
template <class Reply, class Merge>
key_set all_partitions(Merge merge) {
  return {.merge_replies = [merge](const std::vector<std::string_view>& replies) {
    std::vector<std::unique_ptr<capnp::FlatArrayMessageReader>> messages;
    std::vector<typename Reply::Reader> readers;
    for (const auto bytes : replies) {
      messages.push_back(std::make_unique<capnp::FlatArrayMessageReader>(as_words(bytes),
                                                                         record_reader_options()));
      readers.push_back(messages.back()->template getRoot<Reply>());
    }
    capnp::MallocMessageBuilder merged;
    merge(readers, merged.initRoot<Reply>());
    return to_bytes(merged);
  }};
}

}  // namespace understudy
