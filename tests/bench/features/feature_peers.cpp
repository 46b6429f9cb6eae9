// The jobs that measure.py times outside the nodes: those of other libraries, and the C++ client's.
//
// Usage: feature_peers parse-json FILE | write-json FILE | copy FILE | scan ROWS
//        feature_peers send FILE ADDRESS | fetch FILE ADDRESS KEY
//
// FILE has a Payload, in JSON for the first two jobs, and otherwise in Cap'n Proto. The program
// prepares its job, and then reads numbers from its input. For each, it runs the job that many
// times, and prints "done". A wrong result ends the program.
#include <understudy/client.hpp>

#include "tests/bench/features/payloads.hpp"

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <rapidjson/document.h>
#include <rapidjson/stringbuffer.h>
#include <rapidjson/writer.h>
#include <sqlite3.h>

#include <cstdint>
#include <fstream>
#include <functional>
#include <iostream>
#include <iterator>
#include <limits>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

namespace features {
namespace {

void require(bool holds, const char* problem) {
  if (!holds) throw std::runtime_error{problem};
}

/// `job` returns true if its result is right.
void repeat_on_demand(const std::function<bool()>& job) {
  for (unsigned count = 0; std::cin >> count;) {
    for (unsigned i = 0; i < count; ++i) require(job(), "the job has a wrong result");
    std::cout << "done" << std::endl;
  }
}

std::string contents_of(const std::string& path) {
  std::ifstream file{path, std::ios::binary};
  require(file.is_open(), "cannot open the file");
  return {std::istreambuf_iterator<char>{file}, std::istreambuf_iterator<char>{}};
}

// -- RapidJSON. Like a node, it validates UTF-8 in both directions, and parses numbers exactly.

bool parse_strictly(const std::string& text, rapidjson::Document& document) {
  constexpr unsigned flags =
      rapidjson::kParseValidateEncodingFlag | rapidjson::kParseFullPrecisionFlag;
  return !document.Parse<flags>(text.c_str()).HasParseError();
}

void parse_json(const std::string& text) {
  repeat_on_demand([&text] {
    rapidjson::Document document;
    return parse_strictly(text, document);
  });
}

void write_json(const std::string& text) {
  using validating_writer =
      rapidjson::Writer<rapidjson::StringBuffer, rapidjson::UTF8<>, rapidjson::UTF8<>,
                        rapidjson::CrtAllocator, rapidjson::kWriteValidateEncodingFlag>;
  rapidjson::Document document;
  require(parse_strictly(text, document), "the file is not JSON");
  repeat_on_demand([&document] {
    rapidjson::StringBuffer buffer;
    validating_writer writer{buffer};
    return document.Accept(writer);
  });
}

// -- SQLite

void scan_sqlite(std::int64_t rows) {
  sqlite3* opened = nullptr;
  const auto status = sqlite3_open(":memory:", &opened);
  const std::unique_ptr<sqlite3, int (*)(sqlite3*)> database{opened, sqlite3_close};
  require(status == SQLITE_OK, "cannot open a database");

  // Like the rows of a table, these are ordered by a key of 16 characters.
  const auto fill =
      "CREATE TABLE items (key TEXT PRIMARY KEY, id, name, price, count, active) WITHOUT ROWID;"
      "WITH RECURSIVE ids (id) AS (SELECT 0 UNION ALL SELECT id + 1 FROM ids LIMIT " +
      std::to_string(rows) +
      ") INSERT INTO items "
      "SELECT printf('%016d', id), id, printf('item-%010d', id), 12.5, 3, 1 FROM ids";
  require(sqlite3_exec(opened, fill.c_str(), nullptr, nullptr, nullptr) == SQLITE_OK,
          "cannot fill the table");

  sqlite3_stmt* prepared = nullptr;
  sqlite3_prepare_v2(opened, "SELECT key, id FROM items ORDER BY key", -1, &prepared, nullptr);
  const std::unique_ptr<sqlite3_stmt, int (*)(sqlite3_stmt*)> query{prepared, sqlite3_finalize};
  require(query != nullptr, "cannot prepare the query");

  repeat_on_demand([prepared, rows] {
    std::int64_t id_sum = 0;
    while (sqlite3_step(prepared) == SQLITE_ROW) id_sum += sqlite3_column_int64(prepared, 1);
    return sqlite3_reset(prepared) == SQLITE_OK && id_sum == rows * (rows - 1) / 2;
  });
}

// -- Cap'n Proto and the C++ client

void copy_payload(Payload::Reader payload) {
  repeat_on_demand([payload] {
    capnp::MallocMessageBuilder copy;
    copy.setRoot(payload);
    return size_of(copy.getRoot<Payload>().asReader()) == size_of(payload);
  });
}

void send_payload(Payload::Reader payload, const std::string& address) {
  auto cluster = understudy::client::from_addresses({address});
  repeat_on_demand([&cluster, payload] {
    const auto sent = cluster.call<Payload>(understudy::ref<gauge>{"any"}, payload).wait();
    return sent.reply().getValue() == size_of(payload);
  });
}

void fetch_payload(Payload::Reader expected, const std::string& address, const std::string& key) {
  auto cluster = understudy::client::from_addresses({address});
  repeat_on_demand([&cluster, &key, expected] {
    const auto fetched = cluster.call<Fetch>(understudy::ref<box>{key}).wait();
    return size_of(fetched.reply()) == size_of(expected);
  });
}

void run_job(const std::vector<std::string>& words) {
  const auto& job = words.at(0);
  if (job == "scan") return scan_sqlite(std::stoll(words.at(1)));

  const auto contents = contents_of(words.at(1));
  if (job == "parse-json") return parse_json(contents);
  if (job == "write-json") return write_json(contents);

  // All repetitions read this one message, and would add up to the default limit.
  capnp::ReaderOptions unlimited;
  unlimited.traversalLimitInWords = std::numeric_limits<std::int64_t>::max();
  capnp::FlatArrayMessageReader message{understudy::as_words(contents), unlimited};
  const auto payload = message.getRoot<Payload>();
  if (job == "copy") return copy_payload(payload);
  if (job == "send") return send_payload(payload, words.at(2));
  if (job == "fetch") return fetch_payload(payload, words.at(2), words.at(3));
  throw std::invalid_argument{"there is no job " + job};
}

}  // namespace
}  // namespace features

int main(int argc, char** argv) {
  try {
    features::run_job({argv + 1, argv + argc});
    return 0;
  } catch (const std::exception& error) {
    std::cerr << "feature_peers: " << error.what() << '\n';
    return 1;
  }
}
