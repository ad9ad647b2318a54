"""Kafka's UpdateFeatures (API key 57), versions 0 to 2.

Written by tools/kafka_messages.py: do not edit.
"""

from __future__ import annotations

from ..wire import Reader, Schema, Writer

KEY = 57
FLEXIBLE_FROM: int | None = 0


class FeatureUpdateKey(Schema):
    feature: str = ""
    max_version_level: int = 0
    allow_downgrade: bool = False
    upgrade_type: int = 1


class UpdateFeaturesRequest(Schema):
    timeout_ms: int = 60000
    feature_updates: list[FeatureUpdateKey] = []
    validate_only: bool = False


def _read_feature_update_key(r: Reader, version: int) -> FeatureUpdateKey:
    value = FeatureUpdateKey()
    value.feature = r.string()
    value.max_version_level = r.int16()
    if version == 0:
        value.allow_downgrade = r.boolean()
    if version >= 1:
        value.upgrade_type = r.int8()
    r.tags()
    return value


def _write_feature_update_key(w: Writer, value: FeatureUpdateKey, version: int) -> None:
    w.string(value.feature)
    w.int16(value.max_version_level)
    if version == 0:
        w.boolean(value.allow_downgrade)
    if version >= 1:
        w.int8(value.upgrade_type)
    w.tags()


def read_request(r: Reader, version: int) -> UpdateFeaturesRequest:
    value = UpdateFeaturesRequest()
    value.timeout_ms = r.int32()
    value.feature_updates = r.array(4, _read_feature_update_key, version)
    if version >= 1:
        value.validate_only = r.boolean()
    r.tags()
    return value


def write_request(w: Writer, value: UpdateFeaturesRequest, version: int) -> None:
    w.int32(value.timeout_ms)
    w.array(value.feature_updates, _write_feature_update_key, version)
    if version >= 1:
        w.boolean(value.validate_only)
    w.tags()


class UpdatableFeatureResult(Schema):
    feature: str = ""
    error_code: int = 0
    error_message: str | None = ""


class UpdateFeaturesResponse(Schema):
    throttle_time_ms: int = 0
    error_code: int = 0
    error_message: str | None = ""
    results: list[UpdatableFeatureResult] = []


def _read_updatable_feature_result(r: Reader, version: int) -> UpdatableFeatureResult:
    value = UpdatableFeatureResult()
    value.feature = r.string()
    value.error_code = r.int16()
    value.error_message = r.nullable_string()
    r.tags()
    return value


def _write_updatable_feature_result(w: Writer, value: UpdatableFeatureResult, version: int) -> None:
    w.string(value.feature)
    w.int16(value.error_code)
    w.nullable_string(value.error_message)
    w.tags()


def read_response(r: Reader, version: int) -> UpdateFeaturesResponse:
    value = UpdateFeaturesResponse()
    value.throttle_time_ms = r.int32()
    value.error_code = r.int16()
    value.error_message = r.nullable_string()
    if version <= 1:
        value.results = r.array(4, _read_updatable_feature_result, version)
    r.tags()
    return value


def write_response(w: Writer, value: UpdateFeaturesResponse, version: int) -> None:
    w.int32(value.throttle_time_ms)
    w.int16(value.error_code)
    w.nullable_string(value.error_message)
    if version <= 1:
        w.array(value.results, _write_updatable_feature_result, version)
    w.tags()
