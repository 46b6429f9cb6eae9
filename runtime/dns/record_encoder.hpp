#pragma once
/// Encodes DNS records in wire format with the ldns library. The functions are used to build answer
/// tables and are too slow for the query path.
///
/// Records are passed in zone file syntax, for example "www.example.test. 1 IN A 10.0.0.1". The
/// caller must have validated the configuration: text that ldns rejects fails an ensure()
/// assertion.

#include <cstdint>
#include <string>
#include <vector>

namespace understudy::dns {

/// The encoded answer, authority and additional sections of a DNS response. Domain names in these
/// sections may be compression pointers into the question section. The bytes are therefore valid
/// only in a response to a query for the domain name that was passed to the encoder.
struct encoded_sections {
  std::string bytes;
  std::uint16_t answers = 0;
  std::uint16_t authorities = 0;
  std::uint16_t additionals = 0;
};

struct record_texts {
  std::vector<std::string> answers;
  std::vector<std::string> authorities;
  std::vector<std::string> additionals;
};

/// Encodes `records` as the sections of a response to a question for `name`.
encoded_sections encode_sections(const std::string& name, const record_texts& records);

/// Encodes `record` as an authority section without name compression, so that the section is valid
/// after any question.
encoded_sections encode_authority(const std::string& record);

/// Returns `name` in lowercase DNS wire format.
std::string encode_name(const std::string& name);

}  // namespace understudy::dns
